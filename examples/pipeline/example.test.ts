import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { DatabaseSync } from 'node:sqlite'
import { setTimeout } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Walrus } from 'walrus-log'
import { reservePort } from '../../packages/cluster/test/support/ports.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { copied } from '../support/copied.js'

const CLIENTS = 8
const VISITS_PER_REQUEST = 5
const VISITS_PER_KILL = 1000
const TEST = { timeout: 240_000 }
const AGENTS = {
  Firefox: 'Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/128.0',
  Chrome: 'Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 Chrome/126.0.0.0 Safari/537.36',
  other: 'curl/8.5.0',
}
const BROWSERS = Object.keys(AGENTS) as (keyof typeof AGENTS)[]

const browserOf = (id: number) => BROWSERS[id % BROWSERS.length]
const visitOf = (id: number) => ({ id, url: `https://example.org/pages/${id}?from=mail`, agent: AGENTS[browserOf(id)] })
const rowOf = (id: number) => ({ id, host: 'example.org', path: `/pages/${id}`, browser: browserOf(id) })
const until = (check: () => unknown) => vi.waitFor(check, { timeout: 60_000, interval: 50 })

const programFiles = () =>
  readdirSync(import.meta.dirname)
    .filter((name) => name.endsWith('.js'))
    .map((name) => ({ name, text: readFileSync(join(import.meta.dirname, name), 'utf8') }))

const guide = readFileSync(join(import.meta.dirname, '../../docs/guide/pipeline.md'), 'utf8')
const blocks = Array.from(guide.matchAll(/^```js\n(.*?)^```$/gms), ([, code]) => code)
const batchStage = blocks.find((code) => code.startsWith('// In enrich.js'))!

/** A copy of the example, and what became of each visit that was sent to it. */
async function pipeline(settings: Record<string, string> = {}) {
  const main = join(copied(import.meta.url), 'main.js')
  const directory = temporaryDirectory()
  const [port, totalsPort] = [await reservePort(), await reservePort()]
  const ports = { HOST: '127.0.0.1', PORT: String(port), TOTALS_PORT: String(totalsPort) }
  const env = { ...process.env, ...ports, DATA_DIR: directory, ...settings }
  const sent = { accepted: [] as number[], refused: [] as number[], unanswered: [] as number[] }
  let nextId = 0

  const request = (init: RequestInit, path = '/visits') =>
    fetch(`http://127.0.0.1:${port}${path}`, { method: 'POST', signal: AbortSignal.timeout(30_000), ...init })

  function query<Row>(sql: string): Row[] {
    using db = new DatabaseSync(join(directory, 'visits.db'), { timeout: 5000 })
    return db.prepare(sql).all() as Row[]
  }

  const totals = async () => (await fetch(`http://127.0.0.1:${totalsPort}`)).json()
  const openLog = () => Walrus.open(join(directory, 'log'), { shared: true })

  return {
    sent,
    request,
    query,
    openLog,
    edit(name: string, change: (text: string) => string) {
      const file = join(dirname(main), name)
      writeFileSync(file, change(readFileSync(file, { encoding: 'utf8', flag: 'a+' })))
    },
    async start() {
      // In a process group of its own, so that one signal reaches all of its processes.
      const child = spawn(process.execPath, [main], { env, detached: true, stdio: ['ignore', 'pipe', 'inherit'] })
      // All processes share the pipe, so it closes when the last one has ended.
      const closed = once(child, 'close')
      let isRunning = true
      void closed.then(() => (isRunning = false))
      const kill = async (target: number) => {
        if (isRunning) process.kill(target, 'SIGKILL')
        await closed
      }
      onTestFinished(() => kill(-child.pid!))
      const webIds: number[] = []
      createInterface(child.stdout).on('line', (line) => webIds.push(Number(/^process (\d+)/.exec(line)![1])))
      await until(() => expect(webIds).toHaveLength(availableParallelism()))
      return {
        killAll: () => kill(-child.pid!),
        killMain: () => kill(child.pid!),
        async killWeb() {
          process.kill(webIds.shift()!, 'SIGKILL')
          await until(() => expect(webIds).toHaveLength(availableParallelism()))
        },
      }
    },
    async send(count: number, timeoutMs = 30_000) {
      const ids = Array.from({ length: count }, () => nextId++)
      const init = { body: JSON.stringify(ids.map(visitOf)), signal: AbortSignal.timeout(timeoutMs) }
      const status = (await request(init).catch(() => undefined))?.status
      expect([202, 429, undefined]).toContain(status)
      for (const id of ids) sent[status === 202 ? 'accepted' : status === 429 ? 'refused' : 'unanswered'].push(id)
      return status
    },
    /** Waits until no group has records left, and then compares the answers, the database and the totals. */
    async check() {
      await using walrus = await openLog()
      for (const [topic, group] of [
        ['visits', 'enrich'],
        ['rows', 'sink'],
        ['rows', 'totals'],
      ])
        await until(async () => expect((await (await walrus.topic(topic)).describeGroup(group)).lag).toBe(0))
      const rows = query<{ id: number }>('SELECT * FROM visits ORDER BY id')
      const stored = new Set(rows.map(({ id }) => id))
      const expected = [...sent.accepted, ...sent.unanswered.filter((id) => stored.has(id))].sort((a, b) => a - b)
      expect(rows).toEqual(expected.map(rowOf))
      const counts = query<{ browser: string; n: number }>('SELECT browser, count(*) AS n FROM visits GROUP BY browser')
      const inDatabase = Object.fromEntries(counts.map(({ browser, n }) => [browser, n]))
      expect(await totals()).toEqual(inDatabase)
    },
  }
}

test('after kills under load, each accepted visit is in the database once, and the totals agree', TEST, async () => {
  const { start, send, sent, query, check } = await pipeline()
  const storedCount = () => query<{ n: number }>('SELECT count(*) AS n FROM visits')[0].n
  let running = await start()
  await until(storedCount)
  let isSending = true
  onTestFinished(() => {
    isSending = false
  })
  // A connection may be on its way to a process that is killed, so a client does not wait long for its answer.
  const client = async () => {
    while (isSending) if ((await send(VISITS_PER_REQUEST, 3000)) === undefined) await setTimeout(200)
  }
  const clients = Promise.all(Array.from({ length: CLIENTS }, client))

  for (const kill of ['killAll', 'killWeb', 'killMain', 'killAll', 'killMain', 'killAll'] as const) {
    // Each kill finds the whole pipeline at work: visits that were accepted since the last one have reached the database.
    const count = sent.accepted.length + VISITS_PER_KILL
    await until(() => expect(storedCount()).toBeGreaterThan(count))
    await running[kill]()
    if (kill !== 'killWeb') running = await start()
  }
  isSending = false
  await clients
  // No unanswered request outlives this kill, so nothing is appended during the check.
  await running.killAll()
  await start()
  expect(sent.unanswered).not.toEqual([])
  await check()
})

test('while the sink is paused, the buffers fill and visits are refused; none of those is stored', TEST, async () => {
  const { start, send, openLog, check } = await pipeline({ BUFFER_BYTES: String(2 ** 20) })
  await start()
  await using walrus = await openLog()
  const rows = await walrus.topic('rows')
  await until(() => rows.pauseGroup('sink'))
  // A refusal may also come from a stage that is only slow, so send until the rows are backed up too.
  const isFull = async () => ((await rows.stats()).buffer?.fill ?? 0) >= 1
  for (let requests = 0; (await send(200)) !== 429 || !(await isFull()); requests++)
    expect(requests).toBeLessThan(20_000)
  await rows.resumeGroup('sink')
  await until(async () => expect(await send(200)).toBe(202))
  await walrus.close()
  await check()
})

test('bad requests are refused, and nothing of them is stored', TEST, async () => {
  const { start, send, request, check } = await pipeline()
  await start()
  const good = visitOf(1000)
  const bad = [
    null,
    7,
    { ...good, id: '1' },
    { ...good, url: 'nowhere' },
    { ...good, url: [good.url] },
    { ...good, agent: 1 },
  ]
  for (const body of ['', '[{', '[]', JSON.stringify(good), ...bad.map((visit) => JSON.stringify([good, visit]))])
    expect((await request({ body })).status, body).toBe(400)
  const body = JSON.stringify([good])
  expect((await request({ body: body.padEnd(64 * 1024 + 1) })).status).toBe(413)
  expect((await request({ body: new Blob([body]).stream(), duplex: 'half' })).status).toBe(411)
  expect((await request({ body }, '/other')).status).toBe(404)
  expect(await send(3)).toBe(202)
  await check()
})

test("with the guide's batch stage, a visit that the model refuses is the only dead letter", TEST, async () => {
  const { start, send, request, edit, openLog, check } = await pipeline()
  const [, options] = /add `(.*?)` to its options/.exec(guide)!
  edit('enrich.js', (text) => text.replace(/^export default.*/ms, batchStage))
  edit('main.js', (text) => text.replace('.transform(', '.transformBatch(').replace("'visits.dead'", `$&, ${options}`))
  // Each thread finds the model down at first.
  const model = `import { NonRetryableError } from 'walrus-log'
    let calls = 0
    export const browsersOf = async (agents) => agents.map((agent) => {
      if (++calls <= 3) throw new Error('the model is down')
      const browser = Object.entries(${JSON.stringify(AGENTS)}).find(([, known]) => known === agent)
      if (browser === undefined) throw new NonRetryableError('unknown agent')
      return browser[0]
    })`
  edit('model.js', () => model)
  await start()
  expect(await send(1)).toBe(202)
  await check()
  const unknown = { ...visitOf(-1), agent: 'unknown' }
  const answers = await Promise.all([send(100), request({ body: JSON.stringify([unknown]) }), send(100)])
  expect(answers).toMatchObject([202, { status: 202 }, 202])
  await check()
  await using walrus = await openLog()
  const { letters } = await (await walrus.topic('visits.dead')).deadLetters()
  expect(letters.map(({ record }) => record.value)).toEqual([unknown])
})

test('the guide shows the program, without the lines that only give types', () => {
  const files = programFiles().map(({ name, text }) => `// ${name}\n${text.replace(/^ *\/\*\* @.*\n/gm, '')}`)
  expect(blocks.filter((code) => code !== batchStage).sort()).toEqual(files.sort())
})

test('the program has at most 120 lines', () => {
  expect(programFiles().flatMap(({ text }) => text.trimEnd().split('\n')).length).toBeLessThanOrEqual(120)
})
