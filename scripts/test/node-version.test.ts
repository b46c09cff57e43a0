// A Node that is too old gets one message. These tests run this Node under other version numbers, so they need no download.

import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { transformSync } from 'rolldown/utils'
import { expect, test } from 'vitest'
import { NODE_MIN } from '../node-version.mjs'
import { root } from '../prepare.mjs'

const [MAJOR, MINOR] = NODE_MIN.split('.').map(Number)
const IMPORT = ['--input-type=module', '-e', "import { Walrus } from 'walrus-log'"]
const REQUIRE = ['-e', "require('walrus-log')"]
const COMMAND = ['dist/command/main.js', '--version']

function runAs(versions: Record<string, string>, words: string[]): { status: number | null; stderr: string } {
  const preload = `Object.defineProperty(process, 'versions', { value: { ...process.versions, ...${JSON.stringify(versions)} } })`
  const options = { cwd: root, encoding: 'utf8', env: { ...process.env, NODE_DISABLE_COMPILE_CACHE: '1' } } as const
  const { status, stderr } = spawnSync(
    process.execPath,
    [`--import=data:text/javascript,${preload}`, ...words],
    options,
  )
  return { status, stderr }
}

const refusalOf = (node: string): string =>
  `Walrus needs Node ${NODE_MIN} or newer, but this is Node ${node}; upgrade Node\n`

test.each([
  ['import', IMPORT],
  // Without the flag, `require` would reach the check of `import`.
  ['require', ['--no-require-module', ...REQUIRE]],
])('%s throws on an older Node', (_, words) => {
  const { status, stderr } = runAs({ node: '22.30.0' }, words)
  expect(status).toBe(1)
  expect(stderr).toContain(`Error: ${refusalOf('22.30.0')}`)
  expect(stderr).toContain("code: 'UNSUPPORTED_NODE'\n")
})

test.each([
  [COMMAND, 1],
  [['scripts/start.mjs', '--version'], 2],
  [['scripts/test.mjs', 'quick', '--version'], 2],
])('%j prints only the message on an older Node', (words, status) => {
  const node = `${MAJOR}.${MINOR - 1}.9`
  expect(runAs({ node }, words)).toEqual({ status, stderr: refusalOf(node) })
})

test.each<Record<string, string>>([
  { node: `${NODE_MIN}.0` },
  { node: `${MAJOR + 1}.0.0` },
  { node: '24.3.0', bun: '1.5.0' },
  { node: '24.3.0', deno: '2.9.0' },
])('%j is not refused', (versions) => {
  expect(runAs(versions, REQUIRE)).toEqual({ status: 0, stderr: '' })
})

/** A module and all the package's modules that it imports statically, each with its text. */
function linkedBy(file: string, found = new Map<string, string>()): Map<string, string> {
  if (found.has(file)) return found
  const text = readFileSync(file, 'utf8')
  found.set(file, text)
  for (const [, path] of text.matchAll(/^(?:import|export) (?:.* from )?"(\..*)";$/gm))
    linkedBy(join(dirname(file), path), found)
  return found
}

/** `node:path` has no newer names, so it is left out. Add a name only if Node 20 exports it. Reach a newer one through its module's default export. */
const EXPORTS_OF_NODE_20 =
  `AsyncLocalStorage AsyncResource MessageChannel Worker availableParallelism closeSync createRequire endianness
  existsSync inspect isDeepStrictEqual isMainThread isUtf8 openSync pathToFileURL performance readFileSync receiveMessageOnPort
  runInThisContext statSync statfsSync homedir totalmem types workerData`.split(/\s+/)

test.each(['dist/index.js', 'dist/command/main.js'])(
  'Node 20 can parse and link %s, and so reaches the check',
  (entry) => {
    for (const [file, text] of linkedBy(join(root, entry))) {
      const [old, latest] = ['es2024', 'esnext'].map((target) => transformSync(file, text, { target }).code)
      expect(old === latest, `${file} has newer syntax, such as \`using\``).toBe(true)
      const names = [...text.matchAll(/^import .*\{ (.*) \} from "node:(?!path")/gm)].flatMap(([, list]) =>
        list.split(', '),
      )
      expect(EXPORTS_OF_NODE_20).toEqual(expect.arrayContaining(names.map((name) => name.split(' ')[0])))
    }
  },
)
