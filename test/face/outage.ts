import { expect, test } from 'vitest'
import { defineActor, type SubscribedRecord, type Topic, type Walrus } from 'walrus-log'
import { notingProgram } from '../../packages/actors/test/system/noting-program.js'
import { until } from '../../packages/cluster/test/nodes/node-processes.js'
import { appendNumbers, numbers, valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { takeValues } from './groups.js'
import { type ClusterHost, programUrl } from './hosts.js'

const SHORT_TIMEOUT_MS = 500
/** Long enough that a call that ignores its signal makes the test time out. */
const LONG_TIMEOUT_MS = 3_600_000

/** Retries a call, because a client with a short timeout can fail on a busy machine. */
const retry = <Result>(attempt: () => Promise<Result>): Promise<Result> =>
  until('the cluster answers in time', () => attempt().catch(() => undefined))

async function followUntil(topic: Topic<number>, count: number): Promise<number[]> {
  const values: number[] = []
  for await (const batch of topic.read({ follow: true })) {
    for (const { value } of batch) values.push(value)
    if (values.length >= count) break
  }
  return values
}

/** A stage that notes its values. Its first thread exits at `go`. */
const EXITING_STAGE = `
  const mark = new URL('./ended', import.meta.url)
  setInterval(() => { if (hasGo() && !fs.existsSync(mark)) { fs.writeFileSync(mark, ''); process.exit(1) } }, 5)
  export default ({ value }) => note(value)`

/** Pauses each kind of tailing reader just before its next cluster call. The returned function resumes them until each has ten values. */
async function prepareFollowers(
  walrus: Walrus,
  topic: Topic<number>,
  stage: ReturnType<typeof notingProgram>,
): Promise<() => Promise<number[]>[]> {
  const [fetching, committing] = ['fetching', 'committing'].map((group) => topic.consumer(group))
  await retry(() => fetching.lag())
  const first = await takeValues(committing, 1)
  const late = topic.read({ follow: true, from: 0 })
  const { value: batch } = await late.next()
  const before = [...batch!].map(({ value }) => value)
  const [gate, open] = withResolver()
  const [called, call] = withResolver()
  const gated = topic.consumer('gated')
  const delivered = collect((take) =>
    gated.each(async ({ value }) => {
      call()
      await gate
      take(value)
    }),
  )
  await called
  const staged = topic.consumer('staged').each(stage.url, { threads: 1 })
  await until('the stage runs', async () => stage.notes().length > 0)
  return () => {
    open()
    // The thread's replacement starts during the outage.
    stage.go()
    const noted = () => [...new Set(stage.notes())].map(Number)
    const subscribed = collect(async (take) => {
      const onRecords = (records: SubscribedRecord<number>[]): void => {
        for (const { value } of records) take(value)
      }
      const actor = await walrus.spawn(defineActor(() => ({ onRecords })))
      throw (await (await walrus.subscribe(topic, actor, { group: 'subscribed' })).ended).error
    })
    return [
      followUntil(topic, 10),
      collect(async (take) => {
        before.forEach(take)
        for await (const more of late) for (const { value } of more) take(value)
      }),
      takeValues(fetching, 10),
      takeValues(committing, 9).then((values) => [...first, ...values]),
      takeValues(topic.consumer('joining'), 10),
      collect((take) => topic.consumer('each').each(({ value }) => take(value))),
      collect((take) => topic.consumer('batches').eachBatch((records) => records.map(({ value }) => take(value)))),
      Promise.race([staged, until('the stage has all', async () => noted().length >= 10)]).then(() =>
        noted().slice(0, 10),
      ),
      delivered,
      subscribed,
    ]
  }
}

function withResolver(): [Promise<void>, () => void] {
  let resolve!: () => void
  const promise = new Promise<void>((given) => {
    resolve = given
  })
  return [promise, resolve]
}

/** Resolves to the first ten values that `run` passes to `take`. */
function collect(run: (take: (value: number) => void) => Promise<void>): Promise<number[]> {
  const values: number[] = []
  return new Promise((resolve, reject) => {
    run((value) => void (values.push(value) === 10 && resolve(values))).catch(reject)
  })
}

export function outageTests(host: ClusterHost): void {
  test('while all nodes are down, calls end on abort or timeout, and tailing readers wait', async () => {
    // Cleanup runs in reverse order, so the clients close before the stage's folder is deleted.
    const stage = notingProgram(EXITING_STAGE)
    const nodes = await host.nodes()
    const own = await (await host.walrus()).topic<number>('outage', { codec: 'json' })
    await own.producer().appendBatch(numbers(0, 5))
    const [hasty, leaving] = await Promise.all(
      [1, 2].map(() => retry(() => host.connect({ timeoutMs: SHORT_TIMEOUT_MS }))),
    )
    const [patient, closer] = await Promise.all([1, 2].map(() => host.connect({ timeoutMs: LONG_TIMEOUT_MS })))
    const openIn = (walrus: Walrus): Promise<Topic<number>> => retry(() => walrus.topic<number>('outage'))
    const [followed, left, waited, closed] = await Promise.all([hasty, leaving, patient, closer].map(openIn))
    const resume = await prepareFollowers(hasty, followed, stage)

    const abort = new AbortController()
    const { signal } = abort
    const actor = await patient.spawn(defineActor(() => ({ onRecords() {} })))
    const subscription = await patient.subscribe(waited, actor, { group: 'stopping' })
    const [looping, closing] = [waited.consumer('looping', { signal }), waited.consumer('closing')]
    await Promise.all([looping.lag(), closing.read(1)])
    const readers = [waited.read({ follow: true, signal }), left.read({ follow: true })]
    for (const reader of readers) await reader.next()
    // All clients know that these records exist, but the readers above have not fetched them.
    await appendNumbers(own, 5, 10)
    await Promise.all(
      [hasty, leaving, patient].map(async (walrus) => retry(async () => valuesOf(await openIn(walrus)))),
    )
    await nodes.kill(1, 2, 3)

    const followers = Promise.all(resume())
    const producer = waited.producer()
    producer.send(-1)
    const aborted = Promise.allSettled([
      valuesOf(waited, { signal }),
      readers[0].next(),
      looping[Symbol.asyncIterator]().next(),
      waited.consumer('unjoined', { signal }).read(),
      closing.commit({ signal }),
      closing.close({ signal }),
      producer.close({ signal }),
      subscription.lag({ signal }),
      subscription.stop({ signal }),
      waited.redrive({ signal }),
      patient.scan(waited, programUrl('values'), { reduce: () => 0, signal }),
      patient.subscribe('outage', actor, { group: 'unknown', signal }),
      patient.entities(programUrl('account'), { topic: 'unopened', threads: 0, signal }),
      patient.inspect({ signal }),
    ])
    const cutOff = Promise.allSettled([readers[1].next(), left.consumer('left').read({ wait: true })])
    // These two calls time out one after the other, so by then the earlier calls have waited for twice the timeout.
    await expect(valuesOf(followed)).rejects.toMatchObject({ code: 'NO_QUORUM' })
    await expect(followed.consumer('hasty').read()).rejects.toMatchObject({ code: 'NO_QUORUM' })
    const reason = new Error('enough')
    abort.abort(reason)
    expect(await aborted).toEqual(numbers(0, 14).map(() => ({ status: 'rejected', reason })))
    const unanswered = Promise.allSettled([closer.topics(), closed.stats(), valuesOf(closed)])
    await Promise.all([leaving.close(), closer.close()])
    for (const end of [...(await cutOff), ...(await unanswered)])
      expect(end).toMatchObject({ reason: { code: 'CLOSED' } })

    await Promise.all([1, 2, 3].map((id) => nodes.start(id)))
    for (const values of await followers) expect(values.slice(0, 10)).toEqual(numbers(0, 10))
    // The aborted loop has not committed any record.
    expect(await takeValues(own.consumer('looping', { checkpoint: 'manual' }), 10)).toEqual(numbers(0, 10))
  })
}
