// ledger.js MIX CHECKS: a service with four kinds of request. It serves a fixed number of them.
const Papa = require('papaparse'), Mustache = require('mustache'), JSON5 = require('json5'), Big = require('big.js')
const { XMLParser } = require('fast-xml-parser')
const [mix, checks] = process.argv.slice(2)
const entries = Array.from({ length: 60 }, (_, at) => ({ account: `a<${at}>`, amount: `${at * 31}.25`, tags: ['a', 'b'] }))
const rules = JSON5.stringify(entries), table = Papa.unparse(Array(12).fill(entries).flat())
const statement = `<all>${entries.map(({ amount }, at) => `<entry id="${at}"><amount>${amount}</amount><due/></entry>`).join('')}</all>`

function readRules() { return JSON5.parse(rules) }
function readStatement() { return new XMLParser({ ignoreAttributes: false }).parse(statement) }
function renderPage() { for (let at = 0; at < 4; at++) Mustache.render('{{#entries}}<li>{{account}} {{amount}} {{#tags}}{{.}}{{/tags}}{{/entries}}', { entries }) }
function checkAmount(text) { for (let at = 0; at < checks; at++) new Big(text).div(7).toFixed(2) }
function importRows() { Papa.parse(table, { header: true }).data.forEach((row, at) => at % 8 || checkAmount(row.amount)) }

const handlers = [readRules, readStatement, renderPage, importRows]
function serve() { for (const request of mix) handlers[request]() }
for (let round = 0; round < 600; round++) serve()
