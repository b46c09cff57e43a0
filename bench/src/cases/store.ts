import { execFile } from 'node:child_process'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { Walrus } from 'walrus-log'
import { filesBelow } from '../disk.js'
import { atLeast, atMost, type Figure, figureOf } from '../figure.js'
import { runWarmRounds } from '../rounds.js'
import { type Settings, scaled } from '../settings.js'
import { requestsToOpen, storeSegments } from '../store/many-segments.js'
import { type Place, plainClient, type Server, withServer } from '../store/server.js'
import type { Transfer, Transferred } from '../store/transfer.process.js'
import { makeValues } from '../values.js'
import { closedLoop } from '../workers/closed-loop.js'
import type { Case } from './case.js'

const NAME = 'store'
const TRANSFER = fileURLToPath(new URL('../store/transfer.process.js', import.meta.url))
/** These records add up to 1 GB, well above the process's memory target. */
const RECORDS = 1_000_000
/** Caps the rounds, because each round leaves twice the log's size in data on the server. */
const TRANSFER_ROUNDS_MAX = 3
const APPEND_BYTES = 200
/** Roughly the latency of a small PUT to Amazon S3. */
const DELAY_MS = 30
const WARM_UP_MS = 500

async function measureTransfers(settings: Settings, server: Server): Promise<Figure[]> {
  const records = scaled(settings, RECORDS, 1000)
  const rounds: Record<string, Transferred & { megabytes: number }>[] = []
  for (let round = 0; round < Math.min(settings.rounds, TRANSFER_ROUNDS_MAX); round++) {
    const directory = join(settings.directory, `${NAME}-${round}`)
    const run = async (kind: Transfer['kind'], place: Place): Promise<Transferred> => {
      const transfer: Transfer = { kind, directory, place, records }
      return JSON.parse((await promisify(execFile)(process.execPath, [TRANSFER, JSON.stringify(transfer)])).stdout)
    }
    const [plain, log] = [server.newPlace(), server.newPlace()]
    await run('fill', log)
    const megabytes = filesBelow(directory, ['.log']).reduce((sum, { bytes }) => sum + bytes, 0) / 1e6
    rounds.push({})
    for (const [kind, place] of [
      ['plainUpload', plain],
      ['plainDownload', plain],
      ['upload', log],
      ['scan', log],
    ] as const) {
      const transferred = await run(kind, place)
      rounds[round][kind] = { ...transferred, megabytes }
      settings.progress(`${NAME} round ${round + 1}: ${kind} ${(megabytes / transferred.seconds).toFixed(0)} MB/s`)
    }
    await rm(directory, { recursive: true })
  }
  return [
    { kind: 'upload', plain: 'plainUpload', aim: 0.8, against: '4 PUTs of 8 MiB at a time' },
    { kind: 'scan', plain: 'plainDownload', aim: 0.6, against: '4 GETs of 8 MiB at a time' },
  ].flatMap(({ kind, plain, aim, against }) => {
    const compared = (suffix: string, unit: string, of: (one: (typeof rounds)[number][string]) => number) => ({
      name: `${NAME}/${kind}${suffix}`,
      unit,
      against,
      values: rounds.map((round) => of(round[kind])),
      baselines: rounds.map((round) => of(round[plain])),
    })
    return [
      figureOf({ ...compared('', 'MB/s', (one) => one.megabytes / one.seconds), target: atLeast(aim) }),
      figureOf(compared('/cpu', 's/GB', (one) => (1000 * one.cpuSeconds) / one.megabytes)),
      figureOf({ ...compared('/memory', 'MB', (one) => one.peakBytes / 1e6), target: atMost(400), on: 'value' }),
    ]
  })
}

async function measureAppends(settings: Settings, { newPlace, proxy }: Server): Promise<Figure[]> {
  const [value] = makeValues(APPEND_BYTES)
  const opened: { close(): Promise<void> }[] = []
  const appender = async (name: string, store: Place | undefined, durability: 'disk' | 'store') => {
    const walrus = await Walrus.open(join(settings.directory, `${NAME}-${name}`), { store })
    opened.push(walrus)
    const producer = (await walrus.topic<Uint8Array>('measured', { durability })).producer()
    return () => producer.append(value)
  }
  const putter = (place: Place) => {
    const store = plainClient(place)
    opened.push(store)
    let count = 0
    return () => store.put(String(count++), [value], { ifAbsent: true })
  }
  const rateOf = (append: () => Promise<unknown>) => async (ms: number) =>
    (await closedLoop({ clients: 1, ms }, append)).perSecond
  const timeOf = (append: () => Promise<unknown>) => async (ms: number) =>
    (await closedLoop({ clients: 1, ms }, append)).ms
  const delayed = (): Place => ({ ...newPlace(), endpoint: proxy.endpoint })
  try {
    const runs = {
      unmirrored: rateOf(await appender('unmirrored', undefined, 'disk')),
      mirrored: rateOf(await appender('mirrored', newPlace(), 'disk')),
      put: timeOf(putter(newPlace())),
      append: timeOf(await appender('near', newPlace(), 'store')),
      'delayed put': timeOf(putter(delayed())),
      'delayed append': timeOf(await appender('distant', delayed(), 'store')),
    }
    proxy.delayMs = DELAY_MS
    const samples = await runWarmRounds(settings, NAME, runs, WARM_UP_MS)
    const figure = (name: string, ours: keyof typeof runs, plain: keyof typeof runs) => ({
      name: `${NAME}/${name}`,
      values: samples[ours],
      baselines: samples[plain],
    })
    const stored = { unit: 'ms', against: 'a conditional PUT of the record', target: atMost(2) }
    return [
      figureOf({
        ...figure('local-appends', 'mirrored', 'unmirrored'),
        unit: 'records/s',
        against: 'a log without a store',
        target: atLeast(0.9),
      }),
      figureOf({ ...figure('store-append', 'append', 'put'), ...stored }),
      figureOf({
        ...figure('store-append-delayed', 'delayed append', 'delayed put'),
        ...stored,
        note: `a proxy adds ${DELAY_MS} ms to each request`,
      }),
    ]
  } finally {
    proxy.delayMs = 0
    await Promise.all(opened.map((one) => one.close()))
  }
}

/** Counts the requests needed to open a log. The count does not vary, so one pass is enough. */
async function measureOpenings(settings: Settings, { newPlace, proxy }: Server): Promise<Figure[]> {
  const count = async (segments: number) => {
    const [place, directory] = [newPlace(), join(settings.directory, `${NAME}-segments-${segments}`)]
    await storeSegments(directory, place, segments)
    const startMs = performance.now()
    const reader = await requestsToOpen(proxy, place, segments)
    const readMs = performance.now()
    const host = await requestsToOpen(proxy, place, segments, `${directory}-new`)
    const seconds = [readMs - startMs, performance.now() - readMs].map((ms) => (ms / 1000).toFixed(1))
    settings.progress(
      `${NAME}: ${segments} segments open and close in ${seconds[0]} s read-only, and in ${seconds[1]} s on a new host`,
    )
    return { 'read-only': reader, 'new-host': host }
  }
  const segments = scaled(settings, 1000)
  const [few, many] = [await count(segments), await count(10 * segments)]
  return (['read-only', 'new-host'] as const).map((mode) =>
    figureOf({
      name: `${NAME}/open-${mode}`,
      unit: 'requests',
      against: `${segments} segments in place of ${10 * segments}`,
      values: [many[mode]],
      baselines: [few[mode]],
      target: atMost(2),
    }),
  )
}

export const store: Case = {
  name: NAME,
  about: 'uploads, cold scans, appends and opens of a log in SeaweedFS: against a plain client',
  isOptional: true,
  run: (settings) =>
    withServer(settings.directory, async (server) => [
      ...(await measureTransfers(settings, server)),
      ...(await measureAppends(settings, server)),
      ...(await measureOpenings(settings, server)),
    ]),
}
