import { execFileSync } from 'node:child_process'
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { bundle } from '../build/bundle.mjs'

const ENTRIES = [
  'log/write/segment-writer.actor',
  'log/commit/sync.actor',
  'log/commit/store-link',
  'log/forward/forwarding.actor',
  'log/pool/tasks',
]

it("bundles resolve core's dependencies from where core is installed, and include the licenses of bundled libraries", async () => {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'walrus-scripts-')))
  onTestFinished(() => rmSync(root, { recursive: true, force: true }))
  const write = (file: string, text: string): void => {
    mkdirSync(dirname(join(root, file)), { recursive: true })
    writeFileSync(join(root, file), text)
  }
  write(
    'packages/core/package.json',
    readFileSync(new URL('../../packages/core/package.json', import.meta.url), 'utf8'),
  )
  write('packages/core/dist/index.js', "export { load } from './parts/load.js'\n")
  write(
    'packages/core/dist/parts/load.js',
    "import { createRequire } from 'node:module'\nexport const load = () => createRequire(import.meta.url)('native')\n",
  )
  write('packages/core/node_modules/native/index.js', "module.exports = 'found'\n")
  write(
    'packages/actors/package.json',
    '{"name":"@walrus-log/actors","type":"module","exports":"./dist/bundle/index.js"}',
  )
  for (const entry of ENTRIES) {
    write(`packages/actors/dist/${entry}.js`, "import { load } from '@walrus-log/core'\nconsole.log(load())\n")
  }
  // The main entry and the threads that load user modules must share one instance of this module.
  write('packages/actors/dist/part.js', 'export const part = {}\n')
  write(
    'packages/actors/dist/index.js',
    `import { load } from '@walrus-log/core'
export { part } from './part.js'
export const loaded = load()
export const thread = new URL('./walrus/system-thread.js', import.meta.url)
export const text = '\u2019'\n`,
  )
  write(
    'packages/actors/dist/walrus/system-thread.js',
    "import { part as same } from '../part.js'\nimport { part } from '@walrus-log/actors'\nconsole.log(part === same)\n",
  )
  write('packages/actors/dist/entities/runner.actor.js', "export { part } from '../part.js'\n")
  write('packages/actors/dist/walrus/job.actor.js', "export { part } from '../part.js'\n")
  write('packages/actors/dist/log/read/scan-task.js', "export { part } from '../../part.js'\n")
  write('packages/actors/dist/log/host/services/queues.actor.js', "export { part } from '../../../part.js'\n")
  for (const entry of [
    'schedule/scheduler',
    'common/schedule',
    'common/queue',
    'common/queue-stats',
    'common/relay',
    'common/relayed-messages',
    'raw/raw-log',
    'raw/served-log',
    'common/errors',
    'groups/kafka-group-client',
    'transaction/coordinator',
    'transaction/closed-batches',
  ]) {
    write(`packages/actors/dist/log/${entry}.js`, "export { part } from '../../part.js'\n")
  }
  write('packages/actors/dist/log/queue/service/queue-services.js', "export { part } from '../../../part.js'\n")
  write('packages/actors/dist/log/record-parts.js', "export { part } from '../part.js'\n")
  write('packages/actors/dist/runtime/async-context.js', "export { part } from '../part.js'\n")
  write('packages/actors/dist/log/host/event-warnings.js', "export { part } from '../../part.js'\n")
  write('packages/kafka/dist/server.js', "export const own = 'of the listener'\n")
  write(
    'packages/kafka/dist/embedded/listener.worker.js',
    "import { part } from '@walrus-log/actors'\nimport { own } from '../server.js'\nconsole.log(part, own)\n",
  )
  for (const [file, library] of [
    ['actors/src/runtime/schema.ts', 'zod'],
    ['actors/src/runtime/messages/packr.ts', 'msgpackr'],
    ['ingest/src/schema.ts', 'zod'],
    ['console/src/schema.ts', 'zod'],
    ['cluster/src/schema.ts', 'zod'],
    ['cluster/src/packr.ts', 'msgpackr'],
  ]) {
    write(`packages/${file}`, `export { one } from '${library}'\n`)
    write(`packages/${file.replace('/src/', '/dist/').replace('.ts', '.js')}`, `export { one } from '${library}'\n`)
    write(`packages/actors/node_modules/${library}/package.json`, '{"type":"module","exports":"./index.js"}')
    write(`packages/actors/node_modules/${library}/index.js`, 'export const one = 1\n')
    write(`packages/actors/node_modules/${library}/LICENSE`, 'Copyright of somebody\n')
  }
  write('packages/console/page/main.tsx', "document.title = 'of the page'\n")
  write('packages/console/page/tsconfig.json', '{}')
  write('packages/console/page/page.css', 'main{}')
  write('packages/console/page/forms.css', 'form{}')
  write('packages/console/node_modules/uplot/dist/uPlot.min.css', '.uplot{}')
  const pageLibraries = ['preact', 'uplot', '@dagrejs/dagre']
  for (const library of pageLibraries)
    write(`packages/console/node_modules/${library}/LICENSE`, `Copyright of ${library}\n`)
  mkdirSync(join(root, 'packages/actors/node_modules/@walrus-log'), { recursive: true })
  symlinkSync(join(root, 'packages/core'), join(root, 'packages/actors/node_modules/@walrus-log/core'), 'junction')

  await bundle(root)
  expect(readdirSync(join(root, 'packages/actors/dist/log/pool')).sort()).toEqual([
    'tasks.bundle.js',
    'tasks.bundle.js.map',
    'tasks.js',
  ])
  const schema = readFileSync(join(root, 'packages/actors/dist/runtime/schema.js'), 'utf8')
  expect(schema).toContain('Copyright of somebody')
  expect(schema).not.toContain('import')
  const page = (name: string): string => readFileSync(join(root, 'packages/console/dist/bundle', name), 'utf8')
  expect(page('page.js').match(/(?<=Copyright of ).*|of the page/g)).toEqual([...pageLibraries, 'of the page'])
  expect(page('page.css')).toBe('.uplot{}main{}form{}')
  // The listener shares classes with the actors package, so its bundle must not contain copies of them.
  const listener = readFileSync(join(root, 'packages/kafka/dist/embedded/listener.worker.bundle.js'), 'utf8')
  expect(listener).toContain('of the listener')
  expect(listener).toContain('from "@walrus-log/actors"')

  // Install core nested under actors, rather than next to it.
  const installed = join(root, 'app/node_modules/@walrus-log/actors')
  for (const part of ['package.json', 'dist']) {
    cpSync(join(root, 'packages/actors', part), join(installed, part), { recursive: true })
  }
  cpSync(join(root, 'packages/core'), join(installed, 'node_modules/@walrus-log/core'), { recursive: true })
  for (const entry of ENTRIES) {
    const file = join(installed, 'dist', `${entry}.bundle.js`)
    expect(execFileSync(process.execPath, [file], { encoding: 'utf8' })).toBe('found\n')
  }
  const entry = join(installed, 'dist/bundle/index.js')
  expect(readFileSync(entry, 'latin1')).not.toMatch(/[^\0-\x7f]/)
  const { loaded, text, thread } = await import(entry)
  expect([loaded, text, thread.href]).toEqual([
    'found',
    '\u2019',
    pathToFileURL(join(installed, 'dist/bundle/system-thread.js')).href,
  ])
  expect(execFileSync(process.execPath, [fileURLToPath(thread)], { encoding: 'utf8' })).toBe('true\n')

  const own = "import('@walrus-log/core').then((core) => console.log(core.load()))"
  expect(execFileSync(process.execPath, ['-e', own], { cwd: join(installed, 'dist'), encoding: 'utf8' })).toBe(
    'found\n',
  )
})
