// Exercises an append, a group, an entity and a job's module under real toolchains. Without `WALRUS_TOOLCHAINS`, only the quick ones run; `npm run suite toolchains` runs all.

import { once } from 'node:events'
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { tmpdir } from 'node:os'
import { basename, join, relative } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { rolldown } from 'rolldown'
import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { Walrus } from '../../dist/index.js'
import { reservePort } from '../../packages/cluster/test/support/ports.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { root } from '../prepare.mjs'
import { Project, pack } from './toolchain-project.js'

const DONE = 'handled 7, counted 7'
const EDITED = 'handled 7, edited 7'
const APP = ['exercise.cjs', 'counter.mjs', 'job.mjs', 'main.mjs']
const TESTS = ['exercise.cjs', 'counter.mjs', 'job.mjs', 'suite.cjs']
const TYPESCRIPT = ['exercise.cjs', 'main.mts', 'src', 'tsconfig.json']
const RELOADED = ['exercise.cjs', 'counter.mjs', 'send.mjs', 'log.mjs', 'offline.cjs']
const WATCHED = [...RELOADED, 'watched.mjs']
const WORKER = ['worker.mjs', 'send.mjs']

type Env = Record<string, string>

const packed = mkdtempSync(join(tmpdir(), 'walrus-packed-'))
let packing: Promise<string> | undefined
/** Packs on first use, because the full tier runs only this file's tests of the manual. */
function packOnce(): Promise<string> {
  packing ??= pack(packed)
  return packing
}
afterAll(() => rmSync(packed, { recursive: true }))

const install = async (name: string, ...shared: string[][]) => Project.install(name, await packOnce(), shared.flat())
const offline = ({ directory }: Project) => ({ NODE_OPTIONS: `--require ${join(directory, 'offline.cjs')}` })
const readPage = (name: string): string => readFileSync(join(root, 'docs/operating', name), 'utf8')
const blocksOf = (text: string): string[] =>
  [...text.matchAll(/^```\w+\n(?:(?:\/\/|#) \S+\n)?(.*?)\n```$/gms)].map(([, code]) => code)
const sectionOf = (title: string): string =>
  readPage('runtimes.md')
    .split(/^## /m)
    .find((section) => section.startsWith(`${title}\n`))!
/** Tests run the code blocks of these sections as the page has them. */
const [PERMISSIONS, EXECUTABLE] = ["Node's permission model", 'A single executable'].map(sectionOf)
const get = async (port: number): Promise<string> => (await fetch(`http://127.0.0.1:${port}/jobs`)).text()

test.each(['docker.md', 'frameworks.md', 'runtimes.md'])(
  'every code block in %s comes from a toolchain project',
  (name) => {
    const files = readdirSync(join(root, 'toolchains'), { recursive: true, withFileTypes: true })
    const sources = files
      .filter((file) => file.isFile())
      .map((file) => readFileSync(join(file.parentPath, file.name), 'utf8'))
    const blocks = blocksOf(readPage(name).replace(PERMISSIONS, '').replace(EXECUTABLE, ''))
    expect(blocks).not.toEqual([])
    expect(blocks.filter((code) => !sources.some((source) => source.includes(code)))).toEqual([])
  },
)

test('the package works with node --test and node --watch', async () => {
  const project = await install('node', TESTS)
  await project.run('test')
  const watcher = project.start('dev')
  await expect.poll(watcher.output).toContain(DONE)
  project.edit('counter.mjs', 'counted', 'edited')
  await expect.poll(watcher.output).toContain(EDITED)
  expect(watcher.output()).not.toMatch(/Error|Warning/)
})

test('the package works with Jest, in both CommonJS and ESM', async () => {
  const project = await install('jest', TESTS)
  for (const script of ['cjs', 'esm']) {
    const output = await project.run(`${script} --detectOpenHandles`)
    expect(output).toContain('6 passed')
    expect(output).not.toContain('open handle')
  }
})

/** Joins the project's log from this process. */
async function joinLog({ directory }: Project): Promise<Walrus> {
  const walrus = await Walrus.open(join(directory, 'data'), { shared: true })
  onTestFinished(() => walrus.close())
  return walrus
}

/** Makes the log's owner write each kind of `.json` file, and resolves once it has. */
async function writeJsonFiles(walrus: Walrus): Promise<void> {
  const name = `topic-${(await walrus.topics()).length}`
  await using producer = (await walrus.topic(name, { codec: 'json' })).producer({ producerId: name })
  await producer.append(1)
  const appendedAt = Date.now()
  await expect
    .poll(async () => {
      await producer.append(2)
      return (await walrus.publishedStats())?.at
    })
    .toBeGreaterThan(appendedAt)
}

/** Each phase ends with an edit. The watcher sees changes in order, so any restart that the log has caused comes before that one. */
async function restartsOnlyForEdits(project: Project): Promise<void> {
  const watcher = project.start('watch')
  const edit = async (from: string, to: string): Promise<void> => {
    project.edit('send.mjs', from, to)
    await expect.poll(watcher.output).toContain(`${DONE}, ${to}`)
  }
  await expect.poll(watcher.output).toContain(`${DONE}, sent`)
  const other = await joinLog(project)
  await writeJsonFiles(other)
  // This process takes the log over during the restart, and hands it back by closing.
  await edit('sent', 'posted')
  await writeJsonFiles(other)
  await other.close()
  await using last = await joinLog(project)
  await writeJsonFiles(last)
  await last.close()
  await edit('posted', 'mailed')
  expect(watcher.output().match(/started$/gm), watcher.output()).toHaveLength(3)
  expect(watcher.output()).not.toMatch(/Error|Warning/)
}

/** Connects to a development server as a page does. Returns a function that lists the types of the messages so far. */
async function listenAsPage(port: number, path: string, headers?: object): Promise<() => string[]> {
  const upgrade = { Connection: 'Upgrade', Upgrade: 'websocket', 'Sec-WebSocket-Version': '13' }
  const key = { 'Sec-WebSocket-Key': Buffer.alloc(16).toString('base64') }
  const sent = request({ host: '127.0.0.1', port, path, headers: { ...upgrade, ...key, ...headers } }).end()
  const [, socket, head] = await once(sent, 'upgrade')
  onTestFinished(() => void socket.destroy())
  let frames = String(head)
  socket.on('data', (data: Buffer) => (frames += data)).on('error', () => {})
  return () => [...frames.matchAll(/\{"type":"([\w-]+)"/g)].map(([, type]) => type)
}

/** `whileQuiet` runs before any module is edited. */
async function hotReload(project: Project, env: object, whileQuiet: (port: number) => Promise<void>): Promise<void> {
  const port = await reservePort()
  const server = project.start('dev', { env: { PORT: String(port), ...env } })
  await expect.poll(() => get(port)).toBe(`${DONE}, sent`)
  await whileQuiet(port)
  expect(await get(port)).toBe(`${DONE}, sent`)
  expect(server.output().match(/evaluated/g), server.output()).toHaveLength(1)

  project.edit('counter.mjs', 'counted', 'edited')
  await expect.poll(() => get(port)).toBe(`${EDITED}, sent`)
  project.edit('send.mjs', 'sent', 'posted')
  await expect.poll(() => get(port)).toContain('posted')
  expect(await get(port)).toBe(`${EDITED}, posted`)
  expect(server.output()).not.toMatch(/LOCKED|WALRUS_/)

  // Without the remedy, the old log and its worker stay.
  project.edit('log.mjs', 'await globalThis.walrus?.close()', '')
  await expect.poll(() => get(port).then(server.output)).toContain('WALRUS_OPENED_TWICE')
  project.edit('send.mjs', 'posted', 'mailed')
  await expect.poll(() => get(port).then(server.output)).toContain('WALRUS_OLD_HANDLER')
}

/** The web process at `port` runs no jobs itself. The worker outlives it, and ends cleanly on a signal. */
async function besideWorker(project: Project, port: number, env: Env, stopWeb: () => Promise<void>): Promise<void> {
  const worker = project.start('node worker.mjs', { env })
  expect(await get(port)).toBe(`${DONE}, sent`)
  await stopWeb()
  await using walrus = await Walrus.open(env['WALRUS_DATA_DIR'] ?? join(project.directory, 'data'), { shared: true })
  const emails = await walrus.queue('emails')
  expect(await emails.result((await emails.add(8)).id)).toBe('sent')
  expect(await emails.counts()).toMatchObject({ done: 9 })
  worker.child.kill('SIGTERM')
  expect(await worker.ended).toEqual({ code: 0, output: '' })
}

const HELLO = "sent to ada\n{ to: 'LAX' }\n2\n"
const HANDLED = 'counted 7, staged 2\n'

/** Installs the package beside the README's program, as `hello.mjs`, and `handlers.mjs`. */
async function installPrograms(): Promise<Project> {
  const project = await install('node')
  const [tally, hello] = blocksOf(readFileSync(join(root, 'README.md'), 'utf8'))
  project.write('tally.mjs', tally)
  project.write('hello.mjs', hello)
  return project
}

/** The manual's command with more flags, which the manual must name. It runs `program` in place of `main.mjs`. */
function limited(program: string, ...flags: string[]): string {
  const quiet = '--disable-warning=SecurityWarning'
  for (const flag of [quiet, ...flags]) expect(PERMISSIONS).toContain(`\`${flag}\``)
  const [command] = blocksOf(PERMISSIONS)
  return command.replace('main.mjs', [quiet, '--disable-warning=ExperimentalWarning', ...flags, program].join(' '))
}

describe("with the manual's flags for the permission model", () => {
  const PROCESSES = ['--allow-net', '--allow-child-process']

  test("the README's program, a shared log, and jobs and stages on threads and in processes run", async () => {
    const project = await installPrograms()
    const runs = [
      [limited('hello.mjs'), HELLO],
      [limited('handlers.mjs'), HANDLED],
      [limited('handlers.mjs --shared', '--allow-net'), HANDLED],
      [limited('handlers.mjs --isolation process', ...PROCESSES), HANDLED],
      [limited('handlers.mjs --shared --isolation process', ...PROCESSES), HANDLED],
    ]
    for (const [command, output] of runs) {
      expect(await project.run(command), command).toBe(output)
      rmSync(join(project.directory, 'data'), { recursive: true })
    }
  })

  test('the example pipeline stores and counts a visit', async () => {
    const project = await install('node')
    await project.run('cp -r node_modules/walrus-log/examples/pipeline .')
    const [port, totalsPort] = [await reservePort(), await reservePort()]
    const env = { HOST: '127.0.0.1', PORT: `${port}`, TOTALS_PORT: `${totalsPort}`, DATA_DIR: './data' }
    const { output } = project.start(limited('pipeline/main.js', ...PROCESSES), { env })
    await expect.poll(output).toContain('listens')
    const body = JSON.stringify([{ id: 1, url: 'https://example.org/prices', agent: 'Firefox/128.0' }])
    expect((await fetch(`http://127.0.0.1:${port}/visits`, { method: 'POST', body })).status).toBe(202)
    await expect.poll(() => get(totalsPort)).toBe('{"Firefox":1}')
    await expect
      .poll(() => {
        using db = new DatabaseSync(join(project.directory, 'data/visits.db'), { readOnly: true })
        return db.prepare('SELECT path FROM visits').get()?.['path']
      })
      .toBe('/prices')
    expect(output()).not.toMatch(/Error|Warning/)
  })
})

describe('a single executable', () => {
  const [settings, commands] = blocksOf(EXECUTABLE)
  const env = { NODE_OPTIONS: '--disable-warning=ExperimentalWarning' }

  /** Follows the manual, with other settings if there are `changes`. Returns a folder that holds only the executable. */
  async function build(project: Project, changes: object = {}): Promise<string> {
    project.write('sea.json', JSON.stringify({ ...JSON.parse(settings), ...changes }))
    for (const command of commands.split('\n')) await project.run(command)
    const folder = temporaryDirectory()
    await project.run(`mv my-app ${folder}`)
    return folder
  }

  test("runs the README's program, a shared log and handlers on threads, and refuses child processes", async () => {
    const project = await installPrograms()
    project.write('main.mjs', "await import(process.env.PROGRAM ?? './handlers.mjs')")
    const cwd = await build(project)
    rmSync(join(project.directory, 'node_modules'), { recursive: true })
    expect(await project.run('./my-app', { cwd, env: { ...env, PROGRAM: './hello.mjs' } })).toBe(HELLO)
    for (const command of ['./my-app', './my-app --shared']) {
      rmSync(join(cwd, 'data'), { recursive: true })
      expect(await project.run(command, { cwd, env })).toBe(HANDLED)
    }
    const { code, output } = await project.start('./my-app --isolation process', { cwd, env }).ended
    expect([code, output]).toEqual([1, expect.stringMatching(/INVALID_ARGUMENT: .*omit it to use threads/)])
  })

  test('with the package in its bundle or its assets fails with an error that names the archive', async () => {
    const project = await installPrograms()
    const { directory } = project
    const bundle = await rolldown({ input: join(directory, 'hello.mjs'), platform: 'node', logLevel: 'silent' })
    await bundle.write({ file: join(directory, 'bundle.mjs'), codeSplitting: false })
    await bundle.close()
    const files = readdirSync(join(directory, 'node_modules'), { recursive: true, withFileTypes: true })
      .filter((file) => file.isFile())
      .map((file) => relative(directory, join(file.parentPath, file.name)))
    const assets = Object.fromEntries(files.map((file) => [file, file]))
    for (const changes of [
      { main: 'bundle.mjs', useVfs: false },
      { main: 'hello.mjs', assets },
    ]) {
      const cwd = await build(project, { ...changes, vfsArchive: undefined })
      const { code, output } = await project.start('./my-app', { cwd }).ended
      expect([code, output]).toEqual([1, expect.stringMatching(/BUNDLED: .*"vfsArchive"/)])
    }
  })
})

describe.runIf(process.env['WALRUS_TOOLCHAINS'] === 'all')('', () => {
  test('the package works on Node, also in TypeScript', async () => {
    const project = await install('node', APP, TYPESCRIPT)
    expect(await project.run('start')).toBe(`${DONE}\n`)
    expect(await project.run('strip')).toBe(`${DONE}\n`)
  })

  test('the package works with every Vitest pool', async () => {
    const project = await install('vitest', TESTS, TYPESCRIPT)
    for (const pool of ['forks', 'threads', 'vmForks', 'vmThreads'])
      expect(await project.run(`test --pool ${pool}`)).toContain('7 passed')
  })

  test('the package works with tsx', async () => {
    const project = await install('tsx', TYPESCRIPT)
    for (const script of ['start', 'import']) expect(await project.run(script)).toContain(DONE)
  })

  test.each([
    ['tsc', TYPESCRIPT],
    ['esbuild', APP],
  ])('the package works in a project built with %s', async (name, shared) => {
    const project = await install(name, shared)
    await project.run('build')
    expect(await project.run('start')).toBe(`${DONE}\n`)
  })

  test.each([
    ['node --watch', 'node'],
    ['tsx watch', 'tsx'],
    ['nodemon with the setting from its warning', 'nodemon'],
  ])('%s restarts only for edits', async (_, name) => restartsOnlyForEdits(await install(name, WATCHED)))

  test('nodemon without that setting gets a warning', async () => {
    const project = await install('nodemon', WATCHED)
    project.edit('package.json', 'nodemonConfig', 'unused')
    // As after a global installation, the project's tools are not on the PATH.
    const command = `${process.execPath} node_modules/.bin/nodemon --no-update-notifier watched.mjs`
    const { output } = project.start(command, { env: { PATH: '/usr/bin:/bin' } })
    await expect.poll(output).toMatch(/WALRUS_NODEMON.*"ignore": \["data\/"\]/)
  })

  test('Vite with Tailwind reloads only for edits, and leaves no old handler', async () => {
    const project = await install('vite', RELOADED)
    await hotReload(project, {}, async (port) => {
      // Tailwind now scans the project, and from then on watches the files that it has found.
      expect(await (await fetch(`http://127.0.0.1:${port}/style.css`)).text()).toContain('tailwindcss')
      const messages = await listenAsPage(port, '/', { 'Sec-WebSocket-Protocol': 'vite-hmr' })
      await get(port)
      await writeJsonFiles(await joinLog(project))
      project.edit('style.css', 'red', 'blue')
      await expect.poll(messages).toContain('update')
      expect(messages()).toEqual(['connected', 'update', 'js-update'])
    })
  })

  test('a standalone build of Next.js adds jobs that a worker process runs', async () => {
    const project = await install('next', RELOADED, WORKER)
    project.edit('log.mjs', 'emails.work(send)', '')
    await project.run('build', { env: offline(project) })
    // Copy the build out of the project, so that only the traced files can be found.
    const cwd = temporaryDirectory()
    cpSync(join(project.directory, '.next/standalone'), cwd, { recursive: true, verbatimSymlinks: true })
    const port = await reservePort()
    const env = { ...offline(project), HOSTNAME: '127.0.0.1', PORT: `${port}`, WALRUS_DATA_DIR: temporaryDirectory() }
    const server = project.start('node server.js', { cwd, env })
    await expect.poll(server.output).toContain('Ready')
    await besideWorker(project, port, env, server.kill)
  })

  test('next dev reloads only for edits, and leaves no old handler', async () => {
    const project = await install('next', RELOADED)
    await hotReload(project, offline(project), async () => writeJsonFiles(await joinLog(project)))
  })

  test('NestJS serves the console, adds jobs that a worker process runs, and closes the log in its shutdown hook', async () => {
    const project = await install('nest', APP, WORKER)
    await project.run('build')
    expect(await project.run('console')).toBe('403\n200 admin\n')
    const port = await reservePort()
    const app = project.start('start', { env: { PORT: String(port) } })
    await expect.poll(app.output).toContain('listening')
    await besideWorker(project, port, {}, async () => {
      app.child.kill('SIGTERM')
      expect((await app.ended).output).toBe('listening\nclosed\n')
    })
  })

  test('pm2 can run four instances and a worker on one log, and reload them under load', async () => {
    const project = await install('pm2', ['exercise.cjs', 'counter.mjs', 'job.mjs', 'offline.cjs'], WORKER)
    const env = { ...offline(project), PM2_HOME: join(project.directory, '.pm2') }
    const file = join(project.directory, 'acknowledged')
    writeFileSync(file, '')
    const acknowledged = () => readFileSync(file, 'utf8').split('\n').slice(0, -1)
    const busyInstances = () => acknowledged().filter((line) => /^\d+\.20 /.test(line)).length
    const pm2 = project.start('start', { env })
    try {
      await expect.poll(busyInstances).toBe(4)
      project.edit('counter.mjs', 'counted', 'edited')
      project.edit('send.mjs', 'sent', 'posted')
      await project.run('reload', { env })
      await expect.poll(busyInstances).toBe(8)
      await expect.poll(() => acknowledged().at(-1)).toContain('edited 7, posted')
      expect(pm2.output()).not.toMatch(/failed:|LOCKED|Warning|SIGKILL/)
    } finally {
      await project.run('pm2 delete web worker', { env })
    }
    await using walrus = await Walrus.open(join(project.directory, 'data'))
    const stored: string[] = []
    for await (const batch of (await walrus.topic('requests')).read()) for (const { value } of batch) stored.push(value)
    const distinct = new Set(stored)
    expect(distinct.size).toBe(stored.length)
    expect(acknowledged().filter((line) => !distinct.has(line.split(' ')[0]))).toEqual([])
  })

  test("the Dockerfile's install and the commands of its services work without Docker", async () => {
    const project = await install('docker', ['exercise.cjs', 'counter.mjs'], WORKER)
    const read = (name: string): string => readFileSync(join(project.directory, name), 'utf8')
    const tarball = await packOnce()
    cpSync(tarball, join(project.directory, basename(tarball)))
    await project.run(`npm install --no-audit --prefer-offline ./${basename(tarball)}`)
    const [, copied, installation] = /^COPY (.+) \.\/\nRUN (.+?) &&/m.exec(read('Dockerfile'))!
    const cwd = temporaryDirectory()
    await project.run(`cp ${copied} ${cwd}`)
    await project.run(`${installation} --no-audit --prefer-offline`, { cwd })
    await project.run(`cp *.mjs *.cjs ${cwd}`)

    const [, volume] = /^ENV WALRUS_DATA_DIR=(.+)/m.exec(read('Dockerfile'))!
    expect(read('compose.yaml')).toContain(`[log:${volume}]`)
    const port = await reservePort()
    const env = { PORT: String(port), WALRUS_DATA_DIR: temporaryDirectory() }
    const commands = [...read('compose.yaml').matchAll(/command: (node [\w.]+)/g)].map(([, command]) => command)
    const services = commands.map((command) => project.start(command, { cwd, env }))
    await expect.poll(() => get(port)).toBe(`${DONE}, sent`)
    const [, inspection] = /`docker compose exec web (.+?)`/.exec(readPage('docker.md'))!
    expect(await project.run(inspection, { cwd, env })).toContain('emails')
    for (const { child, ended } of services) {
      child.kill('SIGTERM')
      expect(await ended).toEqual({ code: 0, output: '' })
    }
  })

  test('the package works with an OpenTelemetry preload that opens a port', async () => {
    const project = await install('opentelemetry', APP)
    expect(await project.run('start', { env: { PORT: String(await reservePort()) } })).toContain(DONE)
  })

  test('the package works on Bun', async () => {
    const project = await install('bun', APP, TYPESCRIPT)
    for (const script of ['start', 'typescript']) expect(await project.run(script)).toBe(`${DONE}\n`)
    expect(await project.run('limits')).toBe('RESOURCE_EXHAUSTED\n0\nINVALID_ARGUMENT\n')
    for (const script of ['calls', 'shared']) expect(await project.run(script)).toBe('done\n')
    // Bun uses a different locking mechanism, so check that it respects Node's lock.
    await using _walrus = await Walrus.open(join(project.directory, 'data'))
    expect(await project.start('start').ended).toEqual({ code: 1, output: expect.stringContaining('LOCKED') })
  })

  test('the package fails on Deno with an error that names the supported runtimes', async () => {
    const { ended } = (await install('deno', APP)).start('start')
    expect(await ended).toEqual({ code: 1, output: expect.stringContaining('use Node, or Bun on Linux') })
  })
})
