// Gzips the built files once, so that the server sends bytes as they are.

import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { gzipSync } from 'node:zlib';

/** The first view's scripts may weigh this much, zipped. */
const BUDGET = 184 * 1024;
/** The same for all other scripts together, which are loaded when they are needed. */
const LATER_BUDGET = 96 * 1024;

function files(folder) {
  return readdirSync(folder).flatMap((name) => {
    const path = join(folder, name);
    return statSync(path).isDirectory() ? files(path) : [path];
  });
}

const page = readFileSync('dist/index.html', 'utf8');
let [scripts, later] = [0, 0];
for (const path of files('dist')) {
  if (path.endsWith('.gz')) continue;
  const zipped = gzipSync(readFileSync(path), { level: 9 });
  writeFileSync(`${path}.gz`, zipped);
  if (path.endsWith('.js') && page.includes(basename(path))) scripts += zipped.length;
  else if (path.endsWith('.js')) later += zipped.length;
}
console.log(`scripts: ${scripts} bytes of ${BUDGET} at first, ${later} of ${LATER_BUDGET} on demand`);
if (scripts > BUDGET || later > LATER_BUDGET) {
  console.error('the scripts are too large');
  process.exit(1);
}
