import type { DeliverBatch, StartContext, Transform, TransformBatch, Walrus, WorkBatch, WorkHandler } from 'walrus-log'

// This file never runs. `npm run types` compiles it.

type ModuleOf<Handler> = { default: Handler; onStart(context: StartContext<{ model: string }>): Promise<void> }

export async function modules(walrus: Walrus, url: URL, how: 'each' | 'transform'): Promise<void> {
  const consumer = (await walrus.topic<string>('docs', { codec: 'json' })).consumer('embed')
  await consumer.transform(url, { args: { anything: 1 } })
  await consumer[how]((record) => record.value.length)
  await consumer.transform<ModuleOf<Transform<string>>>(url, { args: { model: 'mini' } })
  await consumer.transformBatch<ModuleOf<TransformBatch<string>>>(url, {
    args: { model: 'mini' },
    isolation: 'process',
  })
  await consumer.eachBatch<{ default: DeliverBatch<string> }>(url, { args: 1 })
  // @ts-expect-error: a sink's module
  await consumer.transform<ModuleOf<DeliverBatch<string>>>(url)
  // @ts-expect-error: another topic's values
  await consumer.transform<ModuleOf<Transform<number>>>(url)
  // @ts-expect-error: misspelt args
  await consumer.transform<ModuleOf<Transform<string>>>(url, { args: { modle: 'mini' } })

  const queue = await walrus.queue<string, number>('texts')
  queue.work(url, { args: 1 })
  queue.workBatch((jobs) => jobs.map(({ input }) => input.length))
  queue.workBatch(async () => {})
  queue.workBatch(url, { args: 1, jobsMax: 10 })
  queue.workBatch<ModuleOf<WorkBatch<string, number>>>(url, { args: { model: 'mini' } })
  // @ts-expect-error: results of another type
  queue.workBatch((jobs) => jobs.map(({ input }) => input))
  // @ts-expect-error: a module for single jobs
  queue.workBatch<ModuleOf<WorkHandler<string, number>>>(url)
  // @ts-expect-error: misspelt args
  queue.work<ModuleOf<WorkHandler<string, number>>>(url, { args: { modle: 'mini' } })
}
