import {
  AggregationTemporality,
  InMemoryMetricExporter,
  MeterProvider,
  PeriodicExportingMetricReader,
} from '@opentelemetry/sdk-metrics'
import { AggregatorRegistry, Gauge, type OpenMetricsContentType, Registry } from 'prom-client'
import { describe, expect, test, vi } from 'vitest'
import { actorMetrics, observeActors } from '#actors/index.js'
import { measureQueues } from '#actors/log/stats/queue-stats.js'
import { measurementsOf } from '#actors/views/measurements.js'
import { openLog } from '../log/fixture.js'
import { actorUrl, startSystem, type TallyModule } from './fixture.js'

async function systemAtWork() {
  const { system } = await startSystem()
  const tally = await system.spawn<TallyModule>(actorUrl('tally'), { name: 'tally', args: { start: 0 } })
  for (let n = 0; n < 9; n++) tally.tell.add(1)
  await tally.ask.total()
  return system
}

describe('the metrics of an actor system', () => {
  test('are exported to Prometheus through prom-client', async () => {
    const system = await systemAtWork()
    const registry = new Registry()
    const end = actorMetrics(system, { registry })
    const text = await registry.metrics()
    expect(text).toContain('# TYPE walrus_actor_handled_total counter')
    expect(text).toContain('walrus_actor_handled_total{actor="/tally"} 10')
    expect(text).toContain('walrus_actors{thread="1",name="tally"} 1')
    expect(text).toContain('walrus_actor_undelivered_total{reason="no-actor"} 0')
    end()
    expect((await registry.metrics()).trim()).toBe('')
  })

  test('follow the OpenMetrics format on every scrape', async () => {
    const system = await systemAtWork()
    const registry = new Registry<OpenMetricsContentType>()
    registry.setContentType(Registry.OPENMETRICS_CONTENT_TYPE)
    actorMetrics(system, { registry })
    for (let scrape = 0; scrape < 2; scrape++) {
      const text = await registry.metrics()
      expect(text).toContain('# TYPE walrus_actor_handled counter')
      expect(text).toContain('walrus_actor_handled_total{actor="/tally"} 10')
    }
  })

  test('disappear once it is closed, without affecting other metrics', async () => {
    const system = await systemAtWork()
    const registry = new Registry()
    actorMetrics(system, { registry })
    new Gauge({ name: 'of_another', help: 'Stays', registers: [registry] }).set(1)
    await system.close()
    const text = await registry.metrics()
    expect(text).toContain('of_another 1')
    expect(text).not.toMatch(/^walrus/m)
  })

  test("include its log and the log's consumer groups", async () => {
    const walrus = await openLog()
    const topic = await walrus.topic('trips')
    const producer = topic.producer()
    for (const value of ['one', 'two', 'three']) await producer.append(Buffer.from(value))
    const consumer = topic.consumer('billing', { from: 'start' })
    for await (const record of consumer) if (record.offset === 1) break
    await consumer.close()
    const registry = new Registry()
    actorMetrics(walrus, { registry })
    const text = await registry.metrics()
    expect(text).toMatch(/^walrus_log_records_total\{writer="0"\} [1-9]/m)
    expect(text).toMatch(/^walrus_log_ack_latency_seconds\{writer="0",quantile="0.99"\} 0\.\d/m)
    expect(text).toContain('# HELP walrus_group_lag_records Upper bound')
    expect(text).toMatch(/^walrus_group_lag_records\{topic="trips",group="billing"\} 2$/m)

    const mailing = topic.consumer('mailing', { follow: false })
    await mailing.each(({ offset }) => offset > 0 || Promise.reject('no'), { retryMs: [0], deadLetters: 'dead' })
    const delivered = await registry.metrics()
    expect(delivered).toMatch(/^walrus_group_failed_tries_total\{topic="trips",group="mailing"\} 2$/m)
    expect(delivered).toMatch(/^walrus_group_dead_letters_total\{topic="trips",group="mailing"\} 1$/m)
  })

  test('include the queues that are open', async () => {
    const walrus = await openLog()
    const queue = await walrus.queue('mails')
    await queue.topic.append(1, { timestamp: Date.now() - 60_000 })
    await queue.add(2, { afterMs: 3_600_000 })
    await queue.pause()
    const registry = new Registry()
    actorMetrics(walrus, { registry })
    const text = await registry.metrics()
    expect(text).toContain('walrus_queue_jobs{queue="mails",state="waiting"} 1\n')
    expect(text).toContain('walrus_queue_jobs{queue="mails",state="delayed"} 1\n')
    expect(text).toContain('walrus_queue_workers{queue="mails"} 0\n')
    expect(text).toContain('walrus_queue_paused{queue="mails"} 1')
    expect(Number(/^walrus_queue_waiting_seconds\{queue="mails"\} (.+)$/m.exec(text)![1])).toBeGreaterThanOrEqual(60)
  })

  test('include the attempts of jobs, as counters and histograms', async () => {
    const walrus = await openLog()
    const queue = await walrus.queue('mails')
    queue.work(() => 1)
    await queue.result((await queue.add(1)).id)
    const registry = new Registry()
    actorMetrics(walrus, { registry })
    const own = await registry.getMetricsAsJSON()
    for (const text of [await registry.metrics(), await AggregatorRegistry.aggregate([own, own]).metrics()]) {
      expect(text).toContain('walrus_queue_attempts_total{queue="mails",outcome="done"} 1\n')
      expect(text).toContain('walrus_queue_attempts_total{queue="mails",outcome="failed"} 0\n')
      expect(text).toContain('# TYPE walrus_queue_attempt_run_seconds histogram')
      expect(text).toContain('walrus_queue_attempt_run_seconds_bucket{queue="mails",le="+Inf"} 1\n')
      expect(text).toContain('walrus_queue_attempt_wait_seconds_count{queue="mails"} 1\n')
    }
    const exporter = new InMemoryMetricExporter(AggregationTemporality.CUMULATIVE)
    const reader = new PeriodicExportingMetricReader({ exporter, exportIntervalMillis: 2 ** 30 })
    const provider = new MeterProvider({ readers: [reader] })
    observeActors(walrus, provider.getMeter('test'))
    await provider.shutdown()
    const metrics = exporter.getMetrics().flatMap(({ scopeMetrics }) => scopeMetrics.flatMap(({ metrics }) => metrics))
    const pointsOf = (part: string) =>
      metrics.find(({ descriptor }) => descriptor.name === `walrus.queue.attempt.run.seconds.${part}`)!.dataPoints
    expect(pointsOf('count')).toMatchObject([{ value: 1, attributes: { queue: 'mails' } }])
    expect(pointsOf('bucket').at(-1)).toMatchObject({ value: 1, attributes: { le: '+Inf' } })
  })

  test("are added up by AggregatorRegistry only if they describe a process's own actors", async () => {
    const walrus = await openLog()
    const queue = await walrus.queue('mails')
    await queue.add(1)
    await queue.pause()
    await (await walrus.spawn<TallyModule>(actorUrl('tally'), { args: { start: 0 } })).ask.total()
    const registry = new Registry()
    actorMetrics(walrus, { registry })
    const own = await registry.getMetricsAsJSON()
    const ofThree = await AggregatorRegistry.aggregate([own, own, own]).getMetricsAsJSON()
    const totalOf = (metrics: typeof own, name: string) =>
      metrics.find((metric) => metric.name === `walrus_${name}`)!.values.reduce((sum, { value }) => sum + value, 0)
    const factorOf = (name: string) => totalOf(ofThree, name) / totalOf(own, name)
    for (const name of [
      'queue_jobs',
      'queue_paused',
      'log_records_total',
      'log_ack_latency_seconds',
      'pool_used_ratio',
    ])
      expect(factorOf(name), name).toBe(1)
    for (const name of ['actors', 'actor_handled_total']) expect(factorOf(name), name).toBe(3)
  })

  test('omit a queue that fails or does not answer, and no other', async () => {
    const topics = ['failing', 'silent', 'sound'].map((name) => ({ name, createdMs: 1, owner: 'queue' }) as never)
    const measured = await measureQueues(topics, async ({ topic }) => {
      if (topic === 'failing') throw new Error('disk error')
      return topic === 'silent' ? new Promise(() => {}) : { counts: [], waitingSinceMs: null, workers: [] }
    })
    expect(measured).toMatchObject([{ queue: 'sound', waitingSeconds: 0 }])
  })

  test('do not ask again for a queue that the client may not read', async () => {
    const topics = [{ name: 'mails', createdMs: 1, owner: 'queue' } as const]
    const ask = vi.fn(() => Promise.reject(Object.assign(new Error('no right'), { code: 'FORBIDDEN' })))
    for (let scrape = 0; scrape < 2; scrape++) expect(await measureQueues(topics, ask)).toEqual([])
    expect(ask).toHaveBeenCalledTimes(1)
  })

  test('omit the counters of an unresponsive thread, which would otherwise appear to reset', async () => {
    const system = await systemAtWork()
    const snapshot = await system.inspect()
    const threads = snapshot.threads.map((thread) => ({ ...thread, isSilent: true, busyMs: 0, actors: 0 }))
    const measured = measurementsOf({ ...snapshot, threads })
    expect(measured.get('walrus_actor_thread_silent')).toMatchObject([{ value: 1 }, { value: 1 }])
    expect(measured.get('walrus_actor_thread_busy_seconds_total')).toEqual([])
  })

  test('are exported to OpenTelemetry', async () => {
    const system = await systemAtWork()
    const exporter = new InMemoryMetricExporter(AggregationTemporality.CUMULATIVE)
    const reader = new PeriodicExportingMetricReader({ exporter, exportIntervalMillis: 2 ** 30 })
    const provider = new MeterProvider({ readers: [reader] })
    const end = observeActors(system, provider.getMeter('test'))
    await reader.forceFlush()
    const metrics = exporter.getMetrics().flatMap(({ scopeMetrics }) => scopeMetrics.flatMap(({ metrics }) => metrics))
    const handled = metrics.find(({ descriptor }) => descriptor.name === 'walrus.actor.handled')
    expect(handled?.dataPoints).toMatchObject([{ value: 10, attributes: { actor: '/tally' } }])
    end()
    await provider.shutdown()
  })
})
