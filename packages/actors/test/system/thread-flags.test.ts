import { resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { expect, onTestFinished, test, vi } from 'vitest'
import { threadFlags } from '#actors/runtime/threads/thread-flags.js'
import { program, run } from './program.js'

test("the package's own threads drop preloads as well as flags that a Worker rejects, but keep Yarn's flags", () => {
  const yarn = '--require "/my app/.pnp.cjs" --experimental-loader file:///my%20app/.pnp.loader.mjs'
  const NODE_OPTIONS = `-r "/an agent.js" ${yarn} --title app --import=tsx --dns-result-order ipv4first`
  expect(threadFlags('package', { execArgv: ['--import', 'tsx'], env: { NODE_OPTIONS, A: 'b' } })).toEqual({
    execArgv: [],
    env: { NODE_OPTIONS: `${yarn} --dns-result-order ipv4first`, A: 'b' },
  })
  expect(threadFlags('package', { execArgv: [], env: { NODE_OPTIONS: '--title app' } })).toEqual({ execArgv: [] })
})

test('threads that run application code keep the permission flags and the module-loading flags', () => {
  const kept = ['--permission', '--allow-fs-read', '/a', '-C', 'dev']
  const process = { execArgv: ['--title', 'app', ...kept, '--import', 'tsx', '-e', 'code'], env: {} }
  expect(threadFlags('actors', process)).toEqual({ execArgv: [...kept, '--import', 'tsx'] })
  expect(threadFlags('scans', process)).toEqual({ execArgv: [...kept, '--import', 'tsx'] })
  expect(threadFlags('scans', { ...process, execArgv: [...kept, '--import', 'dotenv/config'] })).toEqual({
    execArgv: kept,
  })
})

test("threads get the command line's other flags that hold for each thread, and none about the process or its entry", () => {
  const network = ['--tls-min-v1.3', '--dns-result-order', 'ipv4first']
  const kept = [...network, '--max-http-header-size=65536', '--experimental-vm-modules']
  const others = ['--max-old-space-size=99', '--title', 'app', '--inspect-brk', '--input-type=module', '--test']
  const process = { execArgv: [...others, ...kept, '-p', 'code'], env: {} }
  expect(threadFlags('actors', process)).toEqual({ execArgv: kept })
  expect(threadFlags('scans', process)).toEqual({ execArgv: kept })
  expect(threadFlags('package', process)).toEqual({ execArgv: network })
})

test('a relative preload is found after the process has changed its directory', () => {
  const process = { execArgv: ['-r', './a.cjs', '--import=../b.js'], env: {} }
  const execArgv = ['-r', resolve('a.cjs'), '--import', pathToFileURL('../b.js').href]
  expect(threadFlags('actors', process)).toEqual({ execArgv })
})

test("importing the package under node:test's fake timers emits a warning", () => {
  const url = program({ 'main.js': "(await import('node:test')).mock.timers.enable()\nawait import('walrus-log')" })
  expect(run([], url('main.js'))[1]).toContain('WALRUS_FAKE_TIMERS')
})

test("a preload runs only in the main thread and in actors' threads, and its messages are ignored", () => {
  const url = program({
    'preload.cjs': `
      require('node:fs').writeSync(1, 'preload\\n')
      require('node:worker_threads').parentPort?.postMessage({ kind: 'walrus-warning' })`,
    'one.actor.js': `import { defineActor } from 'walrus-log'
      export default defineActor(() => ({ one: () => 1 }))`,
    'lines.txt': 'a\nb\n',
    'main.js': `
      import { Cluster, ingest, listenKafka, Walrus } from 'walrus-log'
      await ingest({ files: ['lines.txt'], producers: 1, dir: 'ingested' })
      await (await Cluster.join({ dataDir: 'node', clientPort: 0, raftPort: 0 })).close()
      const walrus = await Walrus.open('data')
      await (await walrus.topic('t', { codec: 'json' })).producer().append(1)
      await walrus.backup('backup')
      await (await listenKafka(walrus, { port: 0 })).close()
      await (await walrus.spawn(new URL('./one.actor.js', import.meta.url))).ask.one()
      await walrus.close()`,
  })
  vi.stubEnv('NODE_OPTIONS', `--require ${fileURLToPath(url('preload.cjs'))} --title app`)
  const output = run([], url('main.js'))
  vi.unstubAllEnvs()
  expect(output).toEqual(['preload\npreload', ''])
})

test("an actor's thread uses the compile cache that the application has enabled", () => {
  vi.stubEnv('NODE_COMPILE_CACHE', undefined)
  onTestFinished(() => void vi.unstubAllEnvs())
  const file = program({
    'actor.js': `import { getCompileCacheDir } from 'node:module'
      import { defineActor } from 'walrus-log'
      export default defineActor(() => ({ cache: () => getCompileCacheDir() }))`,
    'main.js': `import { enableCompileCache, getCompileCacheDir } from 'node:module'
      import { ActorSystem } from 'walrus-log'
      enableCompileCache('cache')
      await using system = await ActorSystem.start()
      const cache = await (await system.spawn(new URL('actor.js', import.meta.url))).ask.cache()
      console.log(typeof cache, cache === getCompileCacheDir())`,
  })
  expect(run([], file('main.js'))).toEqual(['string true', ''])
})

test.for(['a configuration file', 'a NODE_OPTIONS that was deleted'])('actors keep the limits of %s', (source) => {
  const permission = { 'allow-worker': true, 'allow-addons': true, 'allow-fs-read': ['*'] }
  const file = program({
    'node.config.json': JSON.stringify({ permission }),
    'actor.js': `import { defineActor } from 'walrus-log'
      export default defineActor(() => ({ may: () => ['fs.read', 'fs.write'].map((it) => process.permission?.has(it)) }))`,
    'main.js': `import { ActorSystem } from 'walrus-log'
      delete process.env.NODE_OPTIONS
      await using system = await ActorSystem.start()
      console.log(String(await (await system.spawn(new URL('actor.js', import.meta.url))).ask.may()))`,
  })
  const isFile = source === 'a configuration file'
  if (!isFile) vi.stubEnv('NODE_OPTIONS', '--permission --allow-worker --allow-addons --allow-fs-read=*')
  onTestFinished(() => void vi.unstubAllEnvs())
  expect(run(isFile ? ['--config-file=node.config.json'] : [], file('main.js'))[0]).toBe('true,false')
})
