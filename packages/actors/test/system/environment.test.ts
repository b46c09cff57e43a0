import { execFile } from 'node:child_process'
import fs from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { Walrus } from '#actors/index.js'
import { temporaryDirectory } from '../log/fixture.js'
import { program } from './program.js'

const run = promisify(execFile)
const worker = (name: string): string => fileURLToPath(new URL(`../workers/${name}.js`, import.meta.url))
const SUMS = '435 435 435 435 435\n'

// Threads inherit the process's flags.
it.each([
  [
    'with frozen timers and clock, and a method added to Object.prototype',
    ['--import', worker('still-timers'), '--import', 'data:text/javascript,Object.prototype.added=()=>{}'],
  ],
  [
    'whose modules are linked as in Jest',
    ['--experimental-vm-modules', '--experimental-import-meta-resolve', worker('linked-apart')],
  ],
])('a log and its actors work in a process %s', async (_, flags) => {
  const directory = path.join(temporaryDirectory(), 'log')
  const { stdout } = await run(process.execPath, [...flags, worker('tour'), directory])
  expect(stdout).toBe(SUMS)
})

// Node reserves about 10 GB of address space for each WebAssembly memory, and needs less than 20 GB for everything else.
it.runIf(process.platform === 'linux')(
  'if address space is limited, the error names the Node flag that fixes the problem',
  async () => {
    const tour = (...flags: string[]) => {
      const command = [process.execPath, ...flags, worker('tour'), path.join(temporaryDirectory(), 'log')]
      return run('sh', ['-c', 'ulimit -v 20000000 && exec "$0" "$@"', ...command])
    }
    const { stderr } = await tour().then(
      () => expect.unreachable(),
      (error: { stderr: string }) => error,
    )
    expect(stderr).toMatch(/RESOURCE_EXHAUSTED: .*`node --disable-wasm-trap-handler`/)
    expect((await tour('--disable-wasm-trap-handler')).stdout).toBe(SUMS)
  },
)

it.skipIf(process.platform === 'win32')(
  'the log works without code generation from strings, and its files are group-writable under umask 002',
  async () => {
    const parent = temporaryDirectory()
    const command = [
      process.execPath,
      '--disallow-code-generation-from-strings',
      worker('tour'),
      path.join(parent, 'log'),
    ]
    const { stdout } = await run('sh', ['-c', 'umask 002 && exec "$0" "$@"', ...command])
    expect(stdout).toBe(SUMS)
    const made = fs.readdirSync(parent, { recursive: true, encoding: 'utf8' })
    expect(made).toContain(path.join('log', 'default', 'LOCK'))
    const isWritable = (name: string) => (fs.statSync(path.join(parent, name)).mode & 0o020) !== 0
    expect(made.filter((name) => !isWritable(name))).toEqual([])
  },
)

it('open() releases the lock if it fails after acquiring it', async () => {
  const directory = temporaryDirectory()
  const core = createRequire(import.meta.url).resolve('@walrus-log/core')
  const fileSystem = program({
    'failing.js': `
      import { isMainThread } from 'node:worker_threads'
      import { NodeFileSystem } from '${pathToFileURL(core)}'
      let calls = 0
      export default () => {
        if (isMainThread && ++calls === Number(new URL(import.meta.url).search.slice(1))) throw new Error('on purpose')
        return new NodeFileSystem()
      }`,
  })('failing.js')
  let failures = 0
  // Fail each call in turn, until open() succeeds.
  for (;;) {
    const walrus = await Walrus.open(directory, { fileSystem: `${fileSystem}?${failures + 1}` }).catch(({ cause }) => {
      expect(cause).toMatchObject({ message: 'on purpose' })
    })
    if (walrus) {
      await walrus.close()
      break
    }
    failures++
  }
  expect(failures).toBeGreaterThan(0)
})
