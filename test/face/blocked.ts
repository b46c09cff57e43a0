import { fork } from 'node:child_process'
import { Worker } from 'node:worker_threads'
import { expect, onTestFinished, test } from 'vitest'
import type { ConsumerOptions, Walrus } from 'walrus-log'
import { until } from '../../packages/cluster/test/nodes/node-processes.js'
import { appendNumbers, numbers } from '../../packages/cluster/test/support/numbers.js'
import { type Host, programUrl, uses } from './hosts.js'

export function blockedTests(host: Host): void {
  /** A consumer in a worker blocks its thread at the fourth of six records. Then a second consumer joins. */
  async function block(name: string, options: ConsumerOptions) {
    const walrus = await host.walrus(uses(name, 'g'))
    const topic = await walrus.topic<number>(name, { codec: 'json' })
    await appendNumbers(topic, 0, 6)
    const gate = new Int32Array(new SharedArrayBuffer(4))
    const worker = new Worker(programUrl('blocker'), {
      workerData: { handle: walrus.handle(), topic: name, options, gate },
    })
    onTestFinished(() => worker.terminate().then(() => {}))
    const [first, second]: number[][] = [[], []]
    worker.on('message', (value) => first.push(value))
    await until('the worker is blocked', async () => first.includes(3))
    const other = topic.consumer('g')
    onTestFinished(() => other.close())
    void other.each(({ value }) => second.push(value))
    const blocker = async () => (await topic.describeGroup('g')).members.find(({ name }) => name === 'blocker')!
    const unblock = (): void => {
      Atomics.store(gate, 0, 1)
      Atomics.notify(gate, 0)
    }
    return { topic, other, first, second, blocker, unblock }
  }

  test('a member whose thread is blocked is marked, and keeps its partition', async () => {
    const { first, second, blocker, unblock } = await block('blocked-kept', {})
    await until('it is marked', async () => (await blocker()).blockedMs! >= 2000)
    expect(await blocker()).toMatchObject({ pid: process.pid, partitions: [0] })
    unblock()
    await until('it runs again', async () => first.length === 6 && (await blocker()).blockedMs === undefined)
    expect([first, second]).toEqual([numbers(0, 6), []])
  })

  test('with blockedTimeoutMs, a blocked member loses its partition, and gets one again once it runs', async () => {
    const { topic, other, first, second, blocker, unblock } = await block('blocked-moved', { blockedTimeoutMs: 2000 })
    await until('the other has handled the rest', async () => second.includes(5))
    expect(second).toEqual([3, 4, 5])
    expect(await blocker()).toMatchObject({ pid: process.pid, partitions: [], blockedMs: expect.any(Number) })
    await other.close()
    unblock()
    await appendNumbers(topic, 6, 7)
    await until('the worker has the new record', async () => first.includes(6))
    // It may repeat records that it had already read, before it learns of its loss.
    expect(first.filter((value) => value !== 4 && value !== 5)).toEqual([0, 1, 2, 3, 6])
  })
}

/** Blocks the main thread of a process that also has a consumer in a worker. Resolves to the shares, once `isMoved` accepts them. */
export async function blockHost(walrus: Walrus, args: string[], isMoved: (shares: Record<string, number>) => boolean) {
  const topic = await walrus.topic('relayed', { codec: 'json', partitions: 9 })
  const other = topic.consumer('g', { name: 'other' })
  onTestFinished(() => other.close())
  void other.each(() => {})
  const child = fork(programUrl('blocked-host'), args, { execArgv: [], stdio: ['pipe', 'inherit', 'inherit', 'ipc'] })
  onTestFinished(() => void child.kill('SIGKILL'))
  const shares = async (): Promise<Record<string, number>> =>
    Object.fromEntries(
      (await topic.describeGroup('g')).members.map(({ name, partitions }) => [name, partitions.length]),
    )
  await until('all have a share', async () => Object.values(await shares()).join() === '3,3,3')
  child.send('block')
  await until('the partitions have moved', async () => isMoved(await shares()))
  return shares()
}
