// Derives the package of a function from its name, by the server's rules. Both are tested with
// `crates/values/frame-kinds/testdata/packages.json`.

/** What the server calls the package of names that show none. */
export const NO_PACKAGE = '(no package)';

const SCRIPT = /\.(?:py|js|mjs|cjs|jsx|ts|tsx|rb|php)$/;
/** The folders whose entries are installed packages. */
const INSTALL_FOLDERS = ['node_modules/', 'site-packages/', 'dist-packages/', 'gems/'];
/** C compilers number the copies and parts of a function: `write.part.0`, `write.3`. */
const C_COPY = /^[^.]*\.(?:\d|(?:(?:part|isra|constprop|cold|llvm|lto_priv|localalias|\d[^.]*)(?:\.|$))+$)/;
const CAPITAL = /^\p{Uppercase}/u;

/** The source files of functions, by their names. */
export type Files = ReadonlyMap<string, { file: string }>;

/**
 * The package, crate, namespace, folder or library of a function; '' if it shows none.
 * Most profilers of Python and JavaScript keep the file apart from the name. Only `files` can then tell the package.
 */
export function packageOf(name: string, files?: Files): string {
  const text = name.trim();
  return (
    scriptPackage(text) ??
    filePackage(files?.get(name)?.file) ??
    library(text) ??
    phpNamespace(text) ??
    beamModule(text) ??
    namespace(text) ??
    dotted(text)
  );
}

/** PHP: `Doctrine\ORM\UnitOfWork::commit`. */
function phpNamespace(name: string): string | undefined {
  return name.replace(/^\\+/, '').match(/^([\p{Alphabetic}\p{N}_\\]+)\\/u)?.[1];
}

/** Elixir and Erlang, whose names end with the number of arguments: `Shop.Cart.price/1`, `lists:foldl/3`. */
function beamModule(name: string): string | undefined {
  if (!/\/\d\d?$/.test(name)) return undefined;
  const [path] = name.slice(name.lastIndexOf(' ') + 1).split('/', 1);
  return path.match(/^[$:']*(?:Elixir\.)?([\w.]+)'?[.:](?!\d)[^.:]*$/)?.[1];
}

/** Python's built-in modules have files such as `<frozen importlib._bootstrap>`. */
function filePackage(file = ''): string | undefined {
  return (
    file.match(/^<frozen (\w+)/)?.[1] ??
    scriptPackage(
      file
        .replace(/^\w+:\/\//, '')
        .replaceAll('\\', '/')
        .replaceAll(' ', '\u00a0'),
    )?.replaceAll('\u00a0', ' ')
  );
}

/**
 * Python, JavaScript, Ruby and PHP, whose names contain a file: `lib/json/decoder.py decode`, `run (app/main.py:7)`.
 */
function scriptPackage(name: string): string | undefined {
  if (name.startsWith('node:')) return name.match(/^node:[^:/ ]*/)![0];
  const file = name.split(/[ :()]/).find((word) => SCRIPT.test(word));
  if (!file || (file.startsWith('.') && !file.includes('/'))) return undefined;
  const installed = INSTALL_FOLDERS.find((folder) => file.includes(folder));
  if (installed) {
    const inside = file.slice(file.lastIndexOf(installed) + installed.length);
    // A scoped package of npm has two parts.
    return inside.split('/', inside.startsWith('@') ? 2 : 1).join('/');
  }
  const path = file.replace(/^(?:\.\/)+/, '');
  const standard = path.match(/.*lib\/(?:python|ruby\/)\d[^/]*\/([^/.]*)/)?.[1];
  return standard ?? (path.slice(0, Math.max(0, path.lastIndexOf('/'))) || path);
}

/**
 * Frames that are named after their binary: `libc.so.6+0x2a1ca`, `[vdso]`,
 * `System.Private.CoreLib!System.String.Concat`.
 */
function library(name: string): string | undefined {
  const [first] = name.split(/[ +!]/, 1);
  const isLibrary = first.endsWith('.so') || /^\d/.test(first.split('.so.')[1] ?? '');
  const isModule = name[first.length] === '!' && !/::|operator/.test(first);
  return isLibrary || isModule || /^\[.*\]$/.test(first) ? first.slice(first.lastIndexOf('/') + 1) : undefined;
}

/**
 * Rust and C++, whose package is the first part of the path: `<alloc::vec::Vec<T> as Drop>::drop`, `void
 * std::sort<int*>(…)`.
 */
function namespace(full: string): string | undefined {
  if (!full.includes('::')) return undefined;
  const name = full.replace(/^_</, '');
  const isImpl = name.startsWith('<');
  // In C++, the return type and the arguments can have namespaces of their own.
  const path = isImpl ? name : cppPath(name);
  const before = path.slice(0, Math.max(0, path.indexOf('::')));
  return (isImpl ? before : before.split('<')[0]).split(/[^\p{Alphabetic}\p{N}_]/u).pop();
}

/** The qualified name in a C++ signature, which is the last word before the arguments. */
function cppPath(signature: string): string {
  let [start, depth] = [0, 0];
  for (let at = 0; at < signature.length; at++) {
    const char = signature[at];
    if (depth === 0 && (char === '(' || char === '{' || signature.endsWith('operator', at)))
      return signature.slice(start, at);
    if (char === '<') depth++;
    else if (char === '>') depth = Math.max(0, depth - 1);
    else if (char === ' ' && depth === 0) start = at + 1;
  }
  return signature.slice(start);
}

/** Go, the JVM and .NET: `net/http.(*conn).serve`, `java/util/HashMap.put`, `org.acme.Cart.add`. */
function dotted(name: string): string {
  // A Java method can follow its return type.
  const path =
    name
      .split(/[([<$]/, 1)[0]
      .split(' ')
      .filter((word) => /[./]/.test(word))
      .pop() ?? '';
  const slash = path.lastIndexOf('/');
  if (slash < 0) return withoutFolder(path);
  const [folder, last] = [path.slice(0, slash), path.slice(slash + 1)];
  const hasHost = folder.split('/')[0].includes('.');
  if (!last.includes('.') || (CAPITAL.test(last) && !hasHost)) return folder;
  // The last part of a Go import path can have a version: `gopkg.in/yaml.v3`.
  return `${folder}/${last.match(/^[^.]*(?:\.v\d[^.]*(?=\.))?/)![0]}`;
}

function withoutFolder(path: string): string {
  if (C_COPY.test(path)) return '';
  const parts = path.split('.');
  const isGo =
    parts[0] === 'main' || parts[0] === 'runtime' || parts.some((part) => /^(?:func|gowrap|deferwrap)\d/.test(part));
  const firstClass = parts.findIndex((part) => CAPITAL.test(part));
  // In .NET, namespaces are capitalised too, so only the position shows the class and the method.
  const count = isGo || firstClass < 0 ? 1 : firstClass || Math.max(1, parts.length - 2);
  return parts.slice(0, count).join('.');
}
