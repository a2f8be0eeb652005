// Writes src/data/wire.ts, the types of the HTTP API, from its OpenAPI document. With --check, it only compares.
// It is in this package because the generator, like the linter, needs an older TypeScript than the build.
import { readFileSync, writeFileSync } from 'node:fs';
import openapiTS, { astToString } from 'openapi-typescript';

const target = new URL('../src/data/wire.ts', import.meta.url);
const { openapi, info, components } = JSON.parse(
  readFileSync(new URL('../../crates/server/flamelake/openapi.json', import.meta.url), 'utf8'),
);
const types = await openapiTS(
  { openapi, info, components: { schemas: components.schemas } },
  { rootTypes: true, rootTypesNoSchemaPrefix: true, arrayLength: true },
);
const text = `// The types of the HTTP API. \`make docs\` generates this file from the Rust types and proto/.\n\n${astToString(types)}`;
if (!process.argv.includes('--check')) writeFileSync(target, text);
else if (readFileSync(target, 'utf8') !== text)
  throw new Error('web/src/data/wire.ts is behind openapi.json: run make docs');
