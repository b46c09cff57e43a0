// Module hooks that load an actor's TypeScript as the application's tools do. They act only if Node and other hooks fail, and
// are not used under tsx, which has its own.

import { existsSync, readFileSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { createPathsMatcher, getTsconfig } from 'get-tsconfig'
import { isTypeScript, sourceOf, type TypeScriptTool } from './typescript-tools.js'

interface Context {
  parentURL?: string
  conditions?: Iterable<string>
}
interface Loaded {
  format?: string
  source?: unknown
  shortCircuit?: boolean
}
type Next<Result> = (target: string, context: Context) => Result

const NOT_FOUND = ['ERR_MODULE_NOT_FOUND', 'ERR_UNSUPPORTED_DIR_IMPORT', 'ERR_PACKAGE_IMPORT_NOT_DEFINED']
const ENDINGS = ['', '.ts', '.tsx', '.js', '/index.ts', '/index.js']

interface Transformer {
  kind: TypeScriptTool['kind']
  transformSync(first: string, second: unknown, third?: unknown): { code: string; errors?: { message: string }[] }
}

let tool: Transformer | undefined

/** The argument for `module.registerHooks`. */
export async function hooksFor(found: TypeScriptTool | undefined): Promise<object> {
  tool = found && {
    kind: found.kind,
    transformSync: (await import(/* webpackIgnore: true */ found.entry)).transformSync,
  }
  const hooks = {
    resolve(specifier: string, context: Context, next: Next<object>): object {
      try {
        return withJsonType(next(specifier, context), context)
      } catch (error) {
        return withJsonType(next(sourceInstead(specifier, context, error), context), context)
      }
    },
    load(url: string, context: Context, next: Next<Loaded>): Loaded {
      if (!mayTransform(url, context)) return next(url, context)
      let loaded: Loaded | undefined
      try {
        loaded = next(url, context)
      } catch (error) {
        ignoreUnknownExtension(error)
      }
      return unlessDone(url, loaded)
    },
  }
  return tool === undefined ? { resolve: hooks.resolve } : hooks
}

/** Tools import JSON without the attribute that Node requires. */
function withJsonType(resolved: { url?: string }, { parentURL }: Context): object {
  const isJson =
    tool !== undefined && resolved.url?.endsWith('.json') && parentURL?.startsWith('file:') && isTypeScript(parentURL)
  return isJson ? { ...resolved, importAttributes: { type: 'json' } } : resolved
}

/** Applies TypeScript's rules to an import that Node could not resolve. Rethrows `error` if that fails too. */
function sourceInstead(specifier: string, { parentURL }: Context, error: unknown): string {
  if (!NOT_FOUND.includes(codeOf(error)) || !parentURL?.startsWith('file:') || !isTypeScript(parentURL)) throw error
  const targets = /^(\.{1,2}(\/|$)|\/|file:)/.test(specifier)
    ? [new URL(specifier, parentURL).href]
    : pathsOf(specifier, dirname(fileURLToPath(parentURL)))
  // A package's `imports` may lead to a file that has not been built.
  const { url: missing } = error as { url?: unknown }
  if (missing !== undefined) targets.push(String(missing))
  for (const target of targets) {
    const candidates = ENDINGS.map((ending) => target.replace(/\/$/, '') + ending)
    const found = sourceOf(target, existsSync) ?? candidates.find(isFile)
    if (found !== undefined) return found
  }
  throw error
}

const tsconfigs = new Map<string, unknown>()

/** Candidate URLs from `paths` and `baseUrl` in the nearest `tsconfig.json`. */
function pathsOf(specifier: string, folder: string): string[] {
  const tsconfig = getTsconfig(folder, 'tsconfig.json', tsconfigs)
  const files = (tsconfig && createPathsMatcher(tsconfig)?.(specifier)) ?? []
  return files.map((file) => pathToFileURL(file).href)
}

function isFile(url: string): boolean {
  const file = new URL(url)
  return existsSync(file) && statSync(file).isFile()
}

function mayTransform(url: string, { conditions = [] }: Context): boolean {
  return tool !== undefined && url.startsWith('file:') && isTypeScript(url) && ![...conditions].includes('require')
}

function ignoreUnknownExtension(error: unknown): undefined {
  if (codeOf(error) !== 'ERR_UNKNOWN_FILE_EXTENSION') throw error
}

const codeOf = (error: unknown): string => String((error as { code?: unknown } | null)?.code)

/** Transforms the file, unless another hook already did. A format such as `module-typescript` means that Node would only strip types. */
function unlessDone(url: string, loaded: Loaded | undefined): Loaded {
  if (loaded !== undefined && !loaded.format?.endsWith('typescript')) return loaded
  const file = fileURLToPath(url)
  const source = readFileSync(file, 'utf8')
  // Leave real CommonJS to Node. Tools also accept ES module syntax in a CommonJS package.
  if (loaded?.format === 'commonjs-typescript' && !/^export default /m.test(source) && /\bexports\b/.test(source))
    return loaded
  return { format: 'module', source: transform(tool!, file, withRequire(source)), shortCircuit: true }
}

/** Globals that Vitest always provides, and tsx provides in CommonJS packages. A module's own declarations take precedence. */
const define = { __dirname: 'import.meta.dirname', __filename: 'import.meta.filename', require: 'import.meta.require' }
/** Code that is prepended to a module to provide `require`. It has no newline, so line numbers are preserved. */
const REQUIRE = "import.meta.require = process.getBuiltinModule('node:module').createRequire(import.meta.url);"

const withRequire = (source: string): string =>
  source.includes('require') ? REQUIRE + source.replace(/^#!/, '//') : source

function transform({ kind, transformSync }: Transformer, file: string, source: string): string {
  const lang = file.endsWith('.tsx') ? 'tsx' : 'ts'
  if (kind === 'esbuild') {
    const tsconfigRaw = getTsconfig(dirname(file), 'tsconfig.json', tsconfigs)?.config
    const options = {
      loader: lang,
      format: 'esm',
      target: 'es2022',
      sourcefile: file,
      sourcemap: 'inline',
      tsconfigRaw,
      define,
    }
    return transformSync(source, options).code
  }
  const { code, errors = [] } = transformSync(file, source, { lang, target: 'es2022', sourcemap: false, define })
  if (errors.length > 0) throw new SyntaxError(errors.map(({ message }) => message).join('\n'))
  return code
}
