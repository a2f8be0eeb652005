import{Bt as X,Cn as Z,Ht as Q,It as $,Lt as i,Mn as a,St as o,Tn as s,Vt as c,Wt as l,_t as C,an as x,gt as f,ht as p,in as m,jn as h,kn as g,lt as _,rn as v,xt as y}from"./index-t7Pn6Y96.js";import{At as b,d,ft as S,u}from"./all-Bg3-WNE1.js";function w(e,t=e=>e){let n=[],r=[],i=function(e){let t=e.x.length,n=new Int32Array(t).fill(1);for(let r=t-1;r>0;r--)n[e.parent[r]]+=n[r];let r=new Int32Array(t),i=new Int32Array(t),a=0;for(let o=0;o<t;o++){let t=e.parent[o];t<0?r[o]=0:((e.parent[o-1]!==t||o-1===t)&&(a=r[t]+1),r[o]=a,a+=n[o]),i[r[o]]=o}return i}(e);for(let a of i){if(a===0)continue;r.length=e.depth[a]-1,r.push(e.names[e.name[a]].replaceAll(`;`,`:`).replace(/[\r\n]/g,` `));let i=e.sides;i?(i.leftSelf[a]||i.rightSelf[a])&&n.push(`${r.join(`;`)} ${i.leftSelf[a]} ${i.rightSelf[a]}`):e.self[a]>0&&n.push(`${r.join(`;`)} ${t(e.self[a])}`)}return n.join(`
`)+(n.length?`
`:``)}var T=18,E=34,D=16,O=800,k=6.1,A=(e,t)=>e.match(RegExp(`\\S.{0,${t-1}}(?=\\s|$)|\\S{1,${t}}`,`gu`))??[];function j({title:e,notes:t=[],theme:n},r){let{background:i,text:a}=l(n),o=Math.max(O,...r.map(e=>e.width)),s=t.flatMap(e=>A(e,Math.floor((o-16)/k))),c=[`<title>${F(e)}</title>`,`<rect width="100%" height="100%" fill="${i}"/>`,`<text x="8" y="21" font-size="13" fill="${a}">${F(e)}</text>`,...s.map((e,t)=>`<text x="8" y="${40+t*D}" fill="${a}">${F(e)}</text>`)],C=E+s.length*D;for(let e of r)c.push(`<g transform="translate(0 ${C})">`,e.markup,`</g>`),C+=e.height;return[`<svg xmlns="http://www.w3.org/2000/svg" width="${o}" height="${C}" viewBox="0 0 ${o} ${C}" font-family="system-ui, sans-serif" font-size="11">`,...c,`</svg>`].join(`
`)}var M=(e,t)=>j(t,[N(e,t)]);function N(e,t){let n=l(t.theme),r={palette:n,buckets:e.sides?X(e):Q(e.names,t.colorBy,t.files),diff:e.sides?c(t.theme):null,found:t.found,marked:-1,rowHeight:T},a=p(e,T),o={width:t.width,height:a,scroll:0,rowHeight:T,orientation:t.orientation},s=f(e,t.focus,o,C(),t.span),x=[];for(let a=0;a<s.count;a++){let o=s.node[a],c=Math.max(.5,s.width[a]-+(s.width[a]>3&&o>=0)),l=s.x[a],C=s.y[a],f=$(e,s,a,r),p=`<rect x="${P(l)}" y="${C}" width="${P(c)}" height="17" fill="${f}"/>`;if(o<0){x.push(p);continue}let m=e.names[e.name[o]],h=c>28?i(m,m.length*k,c-8):``,g=h&&`<text x="${P(l+4)}" y="${C+12.5}" fill="${n.text}">${F(h)}</text>`;x.push(`<g><title>${F(t.describe(o))}</title>${p}${g}</g>`)}return{width:t.width,height:a,markup:x.join(`
`)}}function P(e){return Math.round(e*100)/100}function F(e){return e.replace(/[\u0000-\u0008\u000b\u000c\u000e-\u001f\ufffe\uffff]/g,``).replace(/[\ud800-\udbff](?![\udc00-\udfff])|(?<![\ud800-\udbff])[\udc00-\udfff]/g,`�`).replaceAll(`&`,`&amp;`).replaceAll(`<`,`&lt;`).replaceAll(`>`,`&gt;`).replaceAll(`"`,`&quot;`)}var I=[`fill`,`stroke`],L=[`stroke-width`,`opacity`,`text-anchor`,`font-weight`];function R(e,t){return e===`none`?e:(t.fillStyle=e,t.fillRect(0,0,1,1),`#${[...t.getImageData(0,0,1,1).data.subarray(0,3)].map(e=>e.toString(16).padStart(2,`0`)).join(``)}`)}var z=`<!doctype html>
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
for (const [parent, name, own, ownBefore, colour] of profile.nodes) {
  const node = { parent: nodes[parent], name: profile.names[name], own, ownBefore, colour, total: own, before: ownBefore, children: [] };
  node.parent.children.push(node);
  nodes.push(node);
}
for (const node of nodes.slice(1).reverse()) {
  node.parent.total += node.total;
  node.parent.before += node.before;
}
// If shares are compared, \`wholes\` has the totals of both sides.
const [wholeBefore, whole] = profile.wholes ?? [1, 1];
const widthOf = (node) => node.total / (whole || 1) + node.before / (wholeBefore || 1);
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

const formatShare = (value, all) => \`\${((100 * value) / (all || 1)).toFixed(1)} %\`;
const formatChange = (change) => (change > 0 ? '+' : '') + (profile.wholes ? \`\${change.toFixed(2)} points\` : format(change));

function describe(node) {
  if (!profile.compares) return \`\${node.name}: \${format(node.total)}, \${formatShare(node.total, root.total)}\`;
  const side = (value, all) => (profile.wholes ? \`\${format(value)} (\${formatShare(value, all)})\` : format(value));
  return \`\${node.name}: \${side(node.total, whole)}, before \${side(node.before, wholeBefore)}\`;
}

function colourOf(node) {
  if (node.colour) return node.colour;
  // The web UI colours every frame but the root.
  if (nodes[1]?.colour) return '#e2e3e7';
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
    line.append(...columns.map(([key]) => create('td', key === 'change' ? formatChange(row.change) : format(row[key]))));
    line.append(withButton('td', row.name, () => ((find('input').value = row.name), drawGraph())));
    return line;
  });
  find('tbody').replaceChildren(...rows);
  find('table').createCaption().textContent = found.length > TABLE_ROWS ? \`\${TABLE_ROWS} of \${found.length} functions\` : '';
}

find('#static').remove();
find('#interactive').hidden = false;
document.title = find('h1').textContent = profile.title;
const more = profile.wholes ? 'have a larger share than before, and blue ones a smaller one' : 'cost more than before, and blue ones less';
const legend = profile.compares ? [\`Red frames \${more}.\`] : [];
find('#notes').append(...[...profile.notes, ...legend].map((note) => create('p', note)));
find('#detail').textContent = \`\${describe(root)}. Click a frame to zoom.\`;
find('input').oninput = () => (drawGraph(), drawTable());
drawGraph();
drawTable();
<\/script>
</body>
</html>
`,B=200;function V({tree:e,rows:t}){if(!e.sides)return t.map(e=>({name:e.label,own:e.self,total:e.total,change:0})).sort((e,t)=>t.own-e.own);let{byShare:n,leftTicks:r,rightTicks:i}=e.sides;return t.map(e=>({name:e.label,own:e.rightSelf,total:e.rightTotal,change:n?y(e,r,i,`self`):e.rightSelf-e.leftSelf})).sort((e,t)=>Math.abs(t.change)-Math.abs(e.change))}function H(e,t,{sides:n}){let r=e=>d(e,t),i=n?.byShare?e=>`${e.toFixed(2)} points`:r,a=(e,[t,...r])=>`<tr>${(n?[t,...r]:r).map(t=>`<${e}>${F(t)}</${e}>`).join(``)}</tr>`,o=e.slice(0,B);return[`<table cellpadding="3">`,o.length<e.length?`<caption>${o.length} of ${e.length} functions</caption>`:``,a(`th`,[`Change of self`,`Self`,`Total`,`Function`]),...o.map(e=>a(`td`,[u(e.change,i),r(e.own),r(e.total),e.name])),`</table>`].join(`
`)}function U({title:e,notes:t,tree:n,unit:r},i){let a=M(n,{title:``,width:1200,focus:0,orientation:`icicle`,theme:`light`,colorBy:`package`,found:null,describe:e=>_(n,e,r)});return[`<h1>${F(e)}</h1>`,...t.map(e=>`<p>${F(e)}</p>`),a,H(i,r,n)].join(`
`)}var W=1200,G=`Nothing was saved, because the graph is not shown.`,K=({selector:e,start:t,end:n})=>`${e}, ${S(t)} to ${S(n)} ${b(n)}`;function q({analysis:{graph:e,sides:t,remarks:n=[]},state:r,path:i}){let a=e&&x(e.source.narrowed);return[r.tenant&&`Tenant: ${r.tenant}`,e&&K(e.source.queries[0]),t&&`Baseline: ${K(t[0])}`,t&&`Comparison: ${K(t[1])}`,a&&`Only the samples of ${a}`,...n,r.stacks&&`Filter of stacks: ${r.stacks}`,i.length>0&&`Only the stacks that begin with ${i.join(` › `)}`].filter(e=>!!e)}var J=e=>({title:e.analysis.title,notes:q(e),theme:e.analysis.theme}),Y=({analysis:e},t)=>v(`${e.name}.svg`,t,`image/svg+xml`);async function e(e){let{analysis:t,shown:n,state:r,path:i}=e,{tableSource:a,unit:l}=n,C=i.length>0?e.rows:await(async()=>a?(t.graph?.table??await s(a,{},{tenant:r.tenant})).rows:o(n.listed,0,n.isListedCut))(),x=g(n.tree,i);v(`${t.name}.html`,function(e){let{title:t,notes:n,unit:r,tree:i}=e,a=V(e),o={title:t,notes:n,unit:r,compares:i.sides!==null,wholes:i.sides?.byShare?[i.sides.leftTicks,i.sides.rightTicks]:void 0,...function(e){let t=new Set(e.name);return{names:e.names.map((e,n)=>t.has(n)?e:``),nodes:function(e){let{sides:t}=e,n=t&&X(e),r=c(`light`);return Array.from(e.parent,(i,a)=>[i,e.name[a],...t&&n?[t.rightSelf[a],t.leftSelf[a],r[n[a]]]:[e.self[a],0]]).slice(1)}(e)}}(i),functions:a},s=JSON.stringify(o).replaceAll(`<`,`\\u003c`);return z.replace(`"PROFILE"`,()=>s).replace(`<!--WITHOUT SCRIPTS-->`,()=>U(e,a))}({...J(e),tree:x,rows:C,unit:l}),`text/html`)}function t(e){let{analysis:t,shown:n,state:r,path:i}=e,{tree:o,unit:s}=n;Y(e,M(o,{...J(e),width:W,focus:i.length>0?n.zoom:0,span:h(r.part,a(o,0))??void 0,orientation:r.orientation,colorBy:n.granularity===`function`?r.color:`function`,files:t.places,found:n.found?.names??null,describe:e=>_(o,e,s)}))}function n(e){let{pictures:t,shown:n}=e;if(t.length===0)throw Error(G);let r=t.map(({tree:e,zoom:t,found:r,places:i,...a})=>N(e,{...a,width:W,focus:t,files:i,found:r?.names??null,describe:t=>_(e,t,n.unit)})),i=J(e),a=[...i.notes,t.map(({label:e})=>e).join(`, and below: `)];Y(e,j({...i,notes:a},r))}function r(e){let t=document.querySelector(`.call-graph svg`);if(!t)throw Error(G);let n=J(e),r=[...n.notes,`Call graph${e.shown.unit===`cores`?`, in cores`:``}`];Y(e,j({...n,notes:r},[function(e){let t=document.createElement(`canvas`).getContext(`2d`,{willReadFrequently:!0}),n=e.cloneNode(!0),r=n.querySelectorAll(`*`);e.querySelectorAll(`*`).forEach((e,n)=>{let i=getComputedStyle(e);for(let e of I)r[n].setAttribute(e,R(i.getPropertyValue(e),t));for(let e of L)r[n].setAttribute(e,i.getPropertyValue(e));for(let e of[`style`,`role`,`tabindex`])r[n].removeAttribute(e)}),n.querySelector(`.landmarks`)?.remove();let{width:i,height:a}=e.viewBox.baseVal;return n.setAttribute(`width`,String(i)),n.setAttribute(`height`,String(a)),{width:i,height:a,markup:new XMLSerializer().serializeToString(n)}}(t)]))}async function ee({analysis:e},t){if(!t.length)throw Error(`Show the flame graph first: PNG saves what is shown.`);let n=document.createElement(`canvas`);n.width=Math.max(...t.map(e=>e.width)),n.height=t.reduce((e,t)=>e+t.height,0);let r=n.getContext(`2d`),i=0;for(let e of t)r?.drawImage(e,0,i),i+=e.height;let a=await new Promise(e=>n.toBlob(e,`image/png`));a&&v(`${e.name}.png`,a,`image/png`)}function te({analysis:{name:e,graph:t},shown:n,path:r}){v(`${e}.folded`,w(g(n.tree,r),t&&ne(t)),`text/plain`)}function ne({tree:e,total:t}){return n=>t.measure===`average`?Number(n.toFixed(3)):Math.round(n*t.sum/e.total[0])}async function re({analysis:e,state:t,path:n},r,i){let{queries:a,narrowed:o}=e.graph.source,s={tenant:t.tenant},c=await Z({...a[0],type:r},{...o,callSite:n},s,i);v(`${e.name}.pb.gz`,await m(c),`application/gzip`)}export{r as saveCallGraph,te as saveFolded,e as saveHtml,n as savePictures,ee as savePng,re as savePprof,t as saveSvg};