// Connects Nest to Walrus's queues. Copy this file into your application as it is.

import {
  type DynamicModule,
  Logger,
  Module,
  type OnApplicationBootstrap,
  type OnApplicationShutdown,
  type OnModuleDestroy,
  SetMetadata,
  type Type,
} from '@nestjs/common'
import { DiscoveryModule, DiscoveryService, ModuleRef } from '@nestjs/core'
import {
  type JobHandler,
  type JobQueue,
  type QueueOptions,
  type QueueWorker,
  Walrus,
  type WorkOptions,
} from 'walrus-log'

const PROCESSOR = Symbol('processor')
const DEADLINE_MS = Symbol('deadlineMs')

export type QueueClass<In, Out> = (abstract new () => JobQueue<In, Out>) & {
  open(walrus: Walrus): Promise<JobQueue<In, Out>>
}

/** Declares a queue. An empty subclass of the result serves as the queue's injection token and as its type. */
export function Queue<In, Out = void>(name: string, options?: QueueOptions): QueueClass<In, Out> {
  const token: unknown = class {}
  const open = (walrus: Walrus) => walrus.queue<In, Out>(name, options)
  return Object.assign(token as abstract new () => JobQueue<In, Out>, { open })
}

type Hook = 'onFailed' | 'onDone'
export type Handlers<In, Out> = Pick<WorkOptions<In, Out>, Hook> & { process: JobHandler<In, Out> }

/** Marks a provider that runs a queue's jobs. Its methods must fit the queue's types. */
export function Processor<In, Out>(queue: QueueClass<In, Out>, options?: Omit<WorkOptions, Hook>) {
  return (target: Type<NoInfer<Handlers<In, Out>>>): void => {
    SetMetadata(PROCESSOR, { queue, options })(target)
  }
}

/** Provides `Walrus` and the queues to every module. */
@Module({})
export class WalrusModule implements OnApplicationShutdown {
  static forRoot(open: () => Promise<Walrus>, queues: QueueClass<unknown, unknown>[]): DynamicModule {
    const providers = [
      { provide: Walrus, useFactory: open },
      ...queues.map((queue) => ({ provide: queue, useFactory: queue.open, inject: [Walrus] })),
    ]
    return { module: WalrusModule, global: true, providers, exports: providers }
  }

  constructor(private readonly walrus: Walrus) {}

  // A global module's last hook comes after all others, and after the last request.
  onApplicationShutdown(): Promise<void> {
    return this.walrus.close()
  }
}

/**
 * Runs an application's processors. It must be the root module, because Nest starts that one last and destroys it first.
 * Jobs therefore run only while all other providers are usable.
 */
@Module({ imports: [DiscoveryModule] })
export class WorkersModule implements OnApplicationBootstrap, OnModuleDestroy {
  /** At shutdown, jobs that outlast `deadlineMs` are aborted, and start again in another worker. */
  static around(app: Type, { deadlineMs }: { deadlineMs: number }): DynamicModule {
    return { module: WorkersModule, imports: [app], providers: [{ provide: DEADLINE_MS, useValue: deadlineMs }] }
  }

  private readonly workers: QueueWorker[] = []

  constructor(
    private readonly discovery: DiscoveryService,
    private readonly moduleRef: ModuleRef,
  ) {}

  onApplicationBootstrap(): void {
    for (const { metatype, token } of this.discovery.getProviders()) {
      const processor = metatype && Reflect.getMetadata(PROCESSOR, metatype)
      if (!processor) continue
      const queue = this.moduleRef.get<JobQueue>(processor.queue, { strict: false })
      const handlers = this.moduleRef.get<Handlers<unknown, unknown>>(token, { strict: false })
      const hooks = { onFailed: handlers.onFailed?.bind(handlers), onDone: handlers.onDone?.bind(handlers) }
      this.workers.push(queue.work(handlers.process.bind(handlers), { ...processor.options, ...hooks }))
    }
  }

  async onModuleDestroy(): Promise<void> {
    const deadlineMs = this.moduleRef.get<number>(DEADLINE_MS)
    const closing = this.workers.map((worker) => worker.close({ deadlineMs }))
    Logger.log(`Waiting up to ${deadlineMs} ms for running jobs`, WorkersModule.name)
    await Promise.all(closing)
  }
}
