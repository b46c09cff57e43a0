import { once } from 'node:events'
import { threadId, Worker } from 'node:worker_threads'
import { expect, onTestFinished, test, vi } from 'vitest'
import { ActorSystem, Walrus } from '#actors/index.js'
import { acceptPorts } from '#actors/runtime/threads/offered-ports.js'
import { newPortName } from '#actors/runtime/threads/port-name.js'
import { ActorSystem as OtherSystem } from '#actors/system/actor-system.js'
import { Walrus as OtherWalrus } from '#actors/walrus/walrus.js'
import { openLog, TestThread } from '../log/fixture.js'

// If two dependencies each include a copy of this package, both copies run in the same threads. In these tests, the two copies are the
// bundle and the unbundled modules.

test('a thread can attach to a system while another copy of the package runs its own system', async () => {
  const systems = [await ActorSystem.start(), await OtherSystem.start()]
  onTestFinished(async () => void (await Promise.all(systems.map((system) => system.close()))))
  for (const system of systems) {
    const worker = new Worker(new URL('../workers/system-attached.js', import.meta.url), {
      workerData: { ...system.handle(), staysIn: 'for short' },
    })
    onTestFinished(async () => void (await worker.terminate()))
    expect(await once(worker, 'message')).toEqual(['inside'])
    const inside = await system.find<{ total(): number }>('inside')
    expect(await inside!.ask.total()).toBe(3)
  }
})

test('a consumer in another thread stays in its group while another copy of the package has a log open', async () => {
  const logs: Walrus[] = []
  for (const Copy of [Walrus, OtherWalrus, OtherWalrus]) logs.push(await openLog(undefined, {}, Copy))
  const topics = await Promise.all(logs.map((log) => log.topic<string>('t', { codec: 'utf8' })))
  const delivered = logs.map(() => new Int32Array(new SharedArrayBuffer(400)))
  const threads = logs.map((log, index) => {
    const consumer = { topic: 't', group: 'g', checkpoint: 'each', log: delivered[index].buffer }
    return new TestThread('consumer', { handle: log.handle(), ...consumer })
  })
  for (const thread of threads) await thread.next()
  for (const [index, topic] of topics.entries()) {
    for (let count = 1; count <= 3; count++) {
      await topic.producer().append(String(count))
      while (Atomics.load(delivered[index], 0) < count) await new Promise((resolve) => setImmediate(resolve))
    }
    expect((await topic.stats()).groups).toMatchObject([{ group: 'g', members: 1 }])
  }
})

test('a thread that attaches too late is refused and exits, even if the application listens for worker messages', async () => {
  const own = vi.fn()
  process.on('workerMessage', own)
  onTestFinished(() => void process.off('workerMessage', own))
  const name = newPortName()
  acceptPorts(name, () => {})()
  const opener = new Worker('require("node:worker_threads").parentPort.once("message", () => {})', { eval: true })
  const gone = opener.threadId
  await opener.terminate()
  for (const thread of [threadId, gone]) {
    const late = new TestThread('port-offerer', { opener: thread, to: name })
    expect(await late.next()).toBe('refused')
    expect(await late.ended).toBe(0)
  }
  expect(own).toHaveBeenCalledTimes(1)
})

test("a port stays open if the application's listener for worker messages throws at its offer", async () => {
  const name = newPortName()
  onTestFinished(acceptPorts(name, () => {}))
  const own = (): never => {
    throw new Error('unknown message')
  }
  process.on('workerMessage', own)
  onTestFinished(() => void process.off('workerMessage', own))
  const thread = new TestThread('port-offerer', { opener: threadId, to: name })
  expect(await thread.next()).toBe('taken')
})
