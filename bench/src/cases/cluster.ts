import { join } from 'node:path'
import { type Figure, figureOf, median } from '../figure.js'
import { withFreshLog } from '../fresh-log.js'
import { ServedCluster } from '../nodes.js'
import type { Settings } from '../settings.js'
import { inThread } from '../thread.js'
import type { LoopRate } from '../workers/closed-loop.js'
import type { Case } from './case.js'

const RECORD_BYTES = 727
const CLIENTS = [1, 16, 100]
const LOOP_MS = 3_000
/** The baseline does not depend on the number of clients, so it is measured once per round. */
const BARE_APPENDS = 400
/** Duration of the run in which the leader is killed. It must be long enough for a failover. */
const PAUSE_MS = 8_000
const KILL_MS = 3_000
const TOPIC = 'trips'

/** Where the records go. Each setup is measured once per round and client count. */
type Setup = 'embedded' | 'one copy' | 'three copies' | 'three copies, forwarded'

async function runCluster(settings: Settings): Promise<Figure[]> {
  const samples = new Map<string, LoopRate[]>()
  const [bareMs, pausesMs]: [number[], number[]] = [[], []]
  for (let round = 0; round < settings.rounds; round++) {
    const directory = join(settings.directory, `cluster-${round}`)
    const [one, three] = ['one', 'three'].map((name) => new ServedCluster(join(directory, name)))
    const note = (name: string, text: string): void =>
      settings.progress(`cluster round ${round + 1}/${settings.rounds}: ${name} ${text}`)
    try {
      await one.start(1)
      for (const id of [1, 2, 3]) await three.start(id)
      for (const cluster of [one, three]) await cluster.ask(1, `REGISTER ${TOPIC}`)
      const leader = await three.leaderOf(TOPIC)
      const other = (leader % 3) + 1
      const ports = {
        'one copy': one.nodes.get(1)!.clientPort,
        'three copies': three.nodes.get(leader)!.clientPort,
        'three copies, forwarded': three.nodes.get(other)!.clientPort,
      }
      const put = (clients: number, port: number, ms = LOOP_MS * settings.scale): Promise<LoopRate> =>
        inThread(settings, 'putInLoop', { clients, ms, recordBytes: RECORD_BYTES, port, topic: TOPIC })
      await withFreshLog(settings, join(directory, 'embedded'), { durability: 'disk' }, async (walrus) => {
        const input = { file: join(directory, 'bare'), recordBytes: RECORD_BYTES, count: BARE_APPENDS }
        for (const clients of CLIENTS) {
          const loop = { clients, ms: LOOP_MS * settings.scale, recordBytes: RECORD_BYTES, handle: walrus.handle() }
          const take = (setup: Setup, rate: LoopRate): void => {
            const key = keyOf(setup, clients)
            samples.set(key, [...(samples.get(key) ?? []), rate])
            note(key, `${Math.round(rate.perSecond)}/s, ${rate.ms.toFixed(2)} ms`)
          }
          take('embedded', await inThread(settings, 'appendInLoop', loop))
          for (const [setup, port] of Object.entries(ports)) take(setup as Setup, await put(clients, port))
        }
        bareMs.push(median(await inThread(settings, 'bareAppendLatencies', input)))
      })
      const killed = new Promise((resolve) => setTimeout(resolve, KILL_MS)).then(() => three.kill(leader))
      const { longestMs } = await put(16, ports['three copies, forwarded'], PAUSE_MS)
      await killed
      pausesMs.push(longestMs)
      note('pause', `${Math.round(longestMs)} ms`)
    } finally {
      await Promise.all([one.end(), three.end()])
    }
  }
  const of = (setup: Setup, clients: number, field: keyof LoopRate): number[] =>
    samples.get(keyOf(setup, clients))!.map((rate) => rate[field])
  const setups: [Setup, string][] = [
    ['one copy', '1-copy'],
    ['three copies', '3-copies'],
    ['three copies, forwarded', '3-copies-forwarded'],
  ]
  return [
    ...setups.flatMap(([setup, name]) =>
      CLIENTS.flatMap((clients) => [
        figureOf({
          name: `cluster/${name}/${clients}`,
          unit: 'records/s',
          against: `embedded log, ${clients} appends that wait`,
          values: of(setup, clients, 'perSecond'),
          baselines: of('embedded', clients, 'perSecond'),
        }),
        figureOf({
          name: `cluster/${name}/${clients}/latency`,
          unit: 'ms',
          against: 'pwrite + fdatasync in a worker',
          values: of(setup, clients, 'ms'),
          baselines: bareMs,
          note: 'medians',
        }),
      ]),
    ),
    figureOf({
      name: 'cluster/pause',
      unit: 'ms',
      against: null,
      values: pausesMs,
      note: 'longest wait of 16 clients at another node while the holder is killed',
    }),
  ]
}

const keyOf = (setup: Setup, clients: number): string => `${setup}, ${clients} clients`

export const cluster: Case = {
  name: 'cluster',
  about: 'closed-loop PUTs to one and to three local nodes; the pause when the leader is killed',
  run: runCluster,
}
