import { createRequire } from 'node:module'
import { fileURLToPath, pathToFileURL } from 'node:url'

/** A TypeScript transpiler for when Node cannot load the file itself. `entry` is the URL of its module. */
export interface TypeScriptTool {
  kind: 'rolldown' | 'esbuild'
  entry: string
}

const TYPESCRIPT = /\.[cm]?tsx?$/

export function isTypeScript(url: string): boolean {
  return TYPESCRIPT.test(new URL(url).pathname)
}

/** Returns the TypeScript source of a JavaScript file, if it has one. Unless `isPreferred`, the JavaScript file must be missing. */
export function sourceOf(url: string, exists: (file: string) => boolean, isPreferred = false): string | undefined {
  if (!/\.[cm]?js$/.test(url) || !url.startsWith('file:')) return undefined
  if (!isPreferred && exists(fileURLToPath(url))) return undefined
  return ['ts', 'tsx'].map((ending) => url.slice(0, -2) + ending).find((source) => exists(fileURLToPath(source)))
}

/** Returns the file that a missing TypeScript file was built to, if there is one. Compilers and bundlers do not rewrite a module's URL. */
export function builtOf(url: string, exists: (file: string) => boolean): string | undefined {
  const ending = TYPESCRIPT.exec(url)?.[0]
  if (ending === undefined || !url.startsWith('file:') || exists(fileURLToPath(url))) return undefined
  // tsc keeps the ending's kind of module. A bundler gives all its files the same ending.
  return [ending.replace(/tsx?$/, 'js'), '.js', '.mjs', '.cjs']
    .map((built) => url.slice(0, -ending.length) + built)
    .find((built) => exists(fileURLToPath(built)))
}

/**
 * Finds a transpiler that the user has installed, directly or through tsx, vite or vitest. Searches from the module, then from the working
 * directory, then from preloads such as `--import tsx`.
 */
export function findTypeScriptTool(url: string): TypeScriptTool | undefined {
  const started = process.execArgv.map((flag) => flag.replace(/^--[a-z-]+=/, '')).filter((flag) => /^file:/.test(flag))
  for (const from of [url, pathToFileURL(`${process.cwd()}/`).href, ...started]) {
    const require = createRequire(from)
    for (const parents of [[], ['tsx'], ['vite'], ['vitest', 'vite']]) {
      const parent = parents.reduce<NodeJS.Require | undefined>(within, require)
      if (parent === undefined) continue
      const rolldown = find(parent, 'rolldown/experimental')
      if (rolldown !== undefined) return { kind: 'rolldown', entry: rolldown }
      const esbuild = find(parent, 'esbuild')
      if (esbuild !== undefined) return { kind: 'esbuild', entry: esbuild }
    }
  }
  return undefined
}

/** A `require` that resolves from within the package `name`. */
function within(require: NodeJS.Require | undefined, name: string): NodeJS.Require | undefined {
  const manifest = require && find(require, `${name}/package.json`)
  return manifest === undefined ? undefined : createRequire(manifest)
}

function find(require: NodeJS.Require, name: string): string | undefined {
  try {
    return pathToFileURL(require.resolve(name)).href
  } catch {
    return undefined
  }
}
