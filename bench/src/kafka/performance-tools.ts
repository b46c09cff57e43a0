import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import type { Readable, Writable } from 'node:stream'
import { type Broker, HOST, importScript } from './brokers.js'

interface Clients {
  java(mainClass: string, args: string[], options: { jvm: string[] }): { file: string; args: string[] }
}

/** Uses the heap size from Kafka's scripts, and the garbage collector that leaves the most CPU time for the broker. */
const CLIENT_JVM = ['-Xms512m', '-Xmx512m', '-XX:+UseSerialGC', '-Duser.language=en', '-Duser.country=US']

/** Kafka's `ProducerPerformance` and `ConsumerPerformance`, with their default settings, in one JVM for all runs. */
export class PerformanceTools {
  readonly #child: ChildProcessByStdio<Writable, Readable, null>
  readonly #lines: AsyncIterator<string>
  readonly #ended: Promise<unknown>

  static async start(): Promise<PerformanceTools> {
    const { java } = await importScript<Clients>('kafka-clients.mjs')
    return new PerformanceTools(java('PerformanceTools', [], { jvm: CLIENT_JVM }))
  }

  private constructor({ file, args }: ReturnType<Clients['java']>) {
    this.#child = spawn(file, args, { stdio: ['pipe', 'pipe', 'inherit'] })
    this.#lines = createInterface(this.#child.stdout)[Symbol.asyncIterator]()
    this.#ended = once(this.#child, 'exit')
  }

  /** Returns records per second. `payloadFile` has one value per line. */
  async produce(broker: Broker, topic: string, count: number, payloadFile: string): Promise<number> {
    const flags = ['--throughput', '-1', '--payload-file', payloadFile]
    const lines = await this.#run('ProducerPerformance', broker, topic, count, flags)
    const [, sent, perSecond] = /^(\d+) records sent, ([\d.]+) records\/sec.*99\.9th/.exec(lines.at(-1) ?? '') ?? []
    if (Number(sent) !== count)
      throw new Error(`ProducerPerformance did not send ${count} records:\n${lines.join('\n')}`)
    return Number(perSecond)
  }

  /** Returns records per second, timed from when the consumer joined its group. */
  async consume(broker: Broker, topic: string, count: number): Promise<number> {
    const lines = await this.#run('ConsumerPerformance', broker, topic, count, ['--group', topic, '--timeout', '60000'])
    const [names = [], values = []] = lines.slice(-2).map((line) => line.split(', '))
    const column = (name: string): number => Number(values[names.indexOf(name)])
    if (column('data.consumed.in.nMsg') !== count) {
      throw new Error(`ConsumerPerformance did not read ${count} records:\n${lines.join('\n')}`)
    }
    return column('fetch.nMsg.sec')
  }

  async stop(): Promise<void> {
    this.#child.kill()
    await this.#ended
  }

  async #run(tool: string, { port }: Broker, topic: string, count: number, flags: string[]): Promise<string[]> {
    const words = [tool, '--bootstrap-server', `${HOST}:${port}`, '--topic', topic, '--num-records', count, ...flags]
    this.#child.stdin.write(`${words.join('\t')}\n`)
    const lines: string[] = []
    for (let line = await this.#lines.next(); !line.done; line = await this.#lines.next()) {
      if (line.value === 'finished') return lines
      lines.push(line.value)
    }
    throw new Error(`${tool} failed:\n${lines.join('\n')}`)
  }
}
