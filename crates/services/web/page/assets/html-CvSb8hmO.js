import{bt as e,d as t,u as n}from"./all-BqMZVQpC.js";import{Q as r,Z as i}from"./index-CzVXfprq.js";import{n as a}from"./tooltip-B79EXuZA.js";var o=`<!doctype html>
<!-- A flame graph with its table, as one file. The web UI and the command line put a profile in place of the text in #profile.
     They also draw it in #static, which is all that remains where scripts and styles are forbidden. -->
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'">
<title>Flamelake</title>
<style>
  :root { color-scheme: light dark; font: 14px/1.4 system-ui, sans-serif; }
  body { margin: 16px; }
  h1 { margin: 0; font-size: 17px; overflow-wrap: anywhere; }
  p { margin: 6px 0; }
  input { width: min(360px, 90%); padding: 4px 8px; font: inherit; }
  main { display: grid; grid-template-columns: minmax(0, 3fr) minmax(0, 2fr); gap: 16px; align-items: start; }
  @media (max-width: 900px) { main { grid-template-columns: minmax(0, 1fr); } }
  #detail { min-height: 1.4em; overflow: hidden; white-space: nowrap; text-overflow: ellipsis; }
  #graph { position: relative; }
  #graph button { position: absolute; height: 19px; padding: 0; border: 0; border-right: 1px solid Canvas; overflow: hidden; color: #111;
    font: 12px/19px system-ui, sans-serif; text-align: left; text-indent: 3px; white-space: nowrap; cursor: pointer; }
  #graph .dimmed { opacity: 0.3; }
  table { width: 100%; border-collapse: collapse; font-size: 13px; }
  th, td { padding: 2px 6px; border-bottom: 1px solid #8884; text-align: right; white-space: nowrap; }
  :is(th, td):last-child { width: 100%; text-align: left; white-space: normal; overflow-wrap: anywhere; }
  table button { padding: 0; border: 0; background: none; font: inherit; text-align: inherit; cursor: pointer; }
  [aria-sort] { text-decoration: underline; }
</style>
</head>
<body>
<div id="static"><!--WITHOUT SCRIPTS--></div>
<div id="interactive" hidden>
<h1></h1>
<div id="notes"></div>
<p><input type="search" aria-label="Search functions" placeholder="Search functions"></p>
<p id="detail" role="status"></p>
<main>
  <div id="graph" role="group" aria-label="Flame graph"></div>
  <table aria-label="Functions"><thead><tr></tr></thead><tbody></tbody></table>
</main>
</div>
<script type="application/json" id="profile">"PROFILE"<\/script>
<script>
'use strict';
const ROW_HEIGHT = 20;
const SHARE_MIN = 0.001;
const TABLE_ROWS = 200;

const find = (selector) => document.querySelector(selector);
// Text from the profile only ever reaches textContent.
const create = (tag, textContent = '', properties = {}) => Object.assign(document.createElement(tag), { textContent }, properties);
const profile = JSON.parse(find('#profile').textContent);

// A node follows its parent, so one pass backwards adds up the totals.
const root = { name: 'total', own: 0, ownBefore: 0, total: 0, before: 0, children: [] };
const nodes = [root];
for (const [parent, name, own, ownBefore] of profile.nodes) {
  const node = { parent: nodes[parent], name: profile.names[name], own, ownBefore, total: own, before: ownBefore, children: [] };
  node.parent.children.push(node);
  nodes.push(node);
}
for (const node of nodes.slice(1).reverse()) {
  node.parent.total += node.total;
  node.parent.before += node.before;
}
const widthOf = (node) => node.total + node.before;
for (const node of nodes) node.children.sort((one, other) => widthOf(other) - widthOf(one));

function format(value) {
  const busy = { cores: 'cores', 'seconds/s': 'threads waiting' }[profile.unit];
  if (busy && value !== 0) return Math.abs(value) < 1e-3 ? 'almost nothing' : \`\${value.toLocaleString('en', { maximumSignificantDigits: 3 })} \${busy}\`;
  const [unit, per] = profile.unit.split('/');
  const steps = {
    bytes: [[2 ** 30, 'GiB'], [2 ** 20, 'MiB'], [2 ** 10, 'KiB'], [1, 'B']],
    nanoseconds: [[1e9, 's'], [1e6, 'ms'], [1e3, 'µs'], [1, 'ns']],
    seconds: [[1, 's'], [1e-3, 'ms'], [1e-6, 'µs']],
    count: [[1, '']],
  }[unit] ?? [[1, unit]];
  if (value === 0) return '0';
  const [size, name] = steps.find(([least]) => Math.abs(value) >= least) ?? steps.at(-1);
  return \`\${(value / size).toLocaleString('en', { maximumSignificantDigits: 3 })} \${name}\`.trim() + (per ? \`/\${per}\` : '');
}

function describe(node) {
  const rest = profile.compares ? \`before \${format(node.before)}\` : \`\${((100 * node.total) / (root.total || 1)).toFixed(1)} %\`;
  return \`\${node.name}: \${format(node.total)}, \${rest}\`;
}

function colourOf(node) {
  if (profile.compares) {
    const change = (node.total - node.before) / Math.max(node.total, node.before);
    return \`hsl(\${change > 0 ? 8 : 210} \${Math.min(90, 200 * Math.abs(change))}% 76%)\`;
  }
  const group = node.name.replace(/[.:]+[^.:/]*$/, '');
  return \`hsl(\${[...group].reduce((hash, char) => (hash * 31 + char.codePointAt(0)) % 3607, 7) % 360} 55% 76%)\`;
}

let zoomed = root;
let order = profile.compares ? 'change' : 'own';
const isFound = (name) => name.toLowerCase().includes(find('input').value.toLowerCase());

function drawGraph() {
  const bars = document.createDocumentFragment();
  let rows = 0;
  const addBar = (node, depth, left, width) => {
    const bar = create('button', node.name, { title: describe(node), className: isFound(node.name) ? '' : 'dimmed' });
    Object.assign(bar.style, { top: \`\${depth * ROW_HEIGHT}px\`, left: \`\${100 * left}%\`, width: \`\${100 * width}%\`, background: colourOf(node) });
    bar.onmouseenter = bar.onfocus = () => (find('#detail').textContent = bar.title);
    bar.onclick = () => {
      zoomed = node;
      drawGraph();
      find('#graph').children[depth].focus();
    };
    bars.append(bar);
    rows = Math.max(rows, depth + 1);
  };
  const callers = [];
  for (let node = zoomed.parent; node; node = node.parent) callers.unshift(node);
  callers.forEach((node, depth) => addBar(node, depth, 0, 1));
  const shareOf = (node) => widthOf(node) / widthOf(zoomed);
  for (const pending = [[zoomed, callers.length, 0]]; pending.length > 0; ) {
    let [node, depth, left] = pending.pop();
    addBar(node, depth, left, shareOf(node));
    for (const child of node.children.filter((child) => shareOf(child) >= SHARE_MIN)) {
      pending.push([child, depth + 1, left]);
      left += shareOf(child);
    }
  }
  find('#graph').replaceChildren(bars);
  find('#graph').style.height = \`\${rows * ROW_HEIGHT}px\`;
}

function drawTable() {
  const columns = [...(profile.compares ? [['change', 'Change of self']] : []), ['own', 'Self'], ['total', 'Total']];
  const withButton = (tag, text, onclick) => {
    const cell = create(tag);
    cell.append(create('button', text, { onclick }));
    return cell;
  };
  const heads = columns.map(([key, title]) => {
    const head = withButton('th', title, () => ((order = key), drawTable()));
    return Object.assign(head, { ariaSort: key === order ? 'descending' : null });
  });
  find('thead tr').replaceChildren(...heads, create('th', 'Function'));
  const found = profile.functions.filter((row) => isFound(row.name));
  found.sort((one, other) => Math.abs(other[order]) - Math.abs(one[order]));
  const rows = found.slice(0, TABLE_ROWS).map((row) => {
    const line = create('tr');
    line.append(...columns.map(([key]) => create('td', (key === 'change' && row.change > 0 ? '+' : '') + format(row[key]))));
    line.append(withButton('td', row.name, () => ((find('input').value = row.name), drawGraph())));
    return line;
  });
  find('tbody').replaceChildren(...rows);
  find('table').createCaption().textContent = found.length > TABLE_ROWS ? \`\${TABLE_ROWS} of \${found.length} functions\` : '';
}

find('#static').remove();
find('#interactive').hidden = false;
document.title = find('h1').textContent = profile.title;
const legend = profile.compares ? ['Red frames cost more than before, and blue ones less.'] : [];
find('#notes').append(...[...profile.notes, ...legend].map((note) => create('p', note)));
find('#detail').textContent = \`\${describe(root)}. Click a frame to zoom.\`;
find('input').oninput = () => (drawGraph(), drawTable());
drawGraph();
drawTable();
<\/script>
</body>
</html>
`,s=200;function c({sides:t}){let[n,r]=t?e(t):[1,1];return r/(n||1)}function l(e){let{sides:t}=e,n=c(e),r=r=>t?[t.rightSelf[r],t.leftSelf[r]*n]:[e.self[r],0];return Array.from(e.parent,(t,n)=>[t,e.name[n],...r(n)]).slice(1)}function u({tree:e,rows:t}){if(!e.sides)return t.map(e=>({name:e.label,own:e.self,total:e.total,change:0})).sort((e,t)=>t.own-e.own);let n=c(e);return t.map(e=>({name:e.label,own:e.rightSelf,total:e.rightTotal,change:e.rightSelf-e.leftSelf*n})).sort((e,t)=>Math.abs(t.change)-Math.abs(e.change))}function d(e,r,a){let o=e=>t(e,r),c=(e,[t,...n])=>`<tr>${(a?[t,...n]:n).map(t=>`<${e}>${i(t)}</${e}>`).join(``)}</tr>`,l=e.slice(0,s);return[`<table cellpadding="3">`,l.length<e.length?`<caption>${l.length} of ${e.length} functions</caption>`:``,c(`th`,[`Change of self`,`Self`,`Total`,`Function`]),...l.map(({name:e,own:t,total:r,change:i})=>c(`td`,[n(i,o),o(t),o(r),e])),`</table>`].join(`
`)}function f({title:e,notes:t,tree:n,unit:o},s){let c=r(n,{title:``,width:1200,focus:0,orientation:`icicle`,theme:`light`,colorBy:`package`,found:null,describe:e=>a(n,e,o)});return[`<h1>${i(e)}</h1>`,...t.map(e=>`<p>${i(e)}</p>`),c,d(s,o,n.sides!==null)].join(`
`)}function p(e){let{title:t,notes:n,unit:r,tree:i}=e,a=u(e),s={title:t,notes:n,unit:r,compares:i.sides!==null,names:i.names,nodes:l(i),functions:a},c=JSON.stringify(s).replaceAll(`<`,`\\u003c`);return o.replace(`"PROFILE"`,()=>c).replace(`<!--WITHOUT SCRIPTS-->`,()=>f(e,a))}export{p as toHtml};