import { readdirSync } from 'node:fs'
import path from 'node:path'
import { type Topic, Walrus } from '@walrus-log/actors'
import { loadState, readStub, segmentBases, segmentFileName } from '@walrus-log/core'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster } from '#cluster/index.js'
import { thisMachine } from '#cluster/machine.js'
import { testStore } from '../../../store/test/support/s3-server.js'
import { temporaryDirectory } from '../support/temporary.js'

test.each(['mirror', 'tier'])(
  'records that have only left the disk are not dropped: %s',
  { tags: 'deep' },
  async (kind) => {
    const store = (await testStore()).options
    const root = temporaryDirectory()
    const moves: unknown[] = []
    const onEvent = (event: { type: string }): void => void (event.type === 'cursor-moved' && moves.push(event))
    const walrus = await (kind === 'tier'
      ? Cluster.join({ dataDir: root, raftPort: 0, clientPort: 0, threads: 1, store, onLog() {}, onEvent })
      : Walrus.open(root, { store: { ...store, everyMs: 50 }, onEvent }))
    onTestFinished(() => walrus.close())
    const directory = path.join(root, kind === 'tier' ? 'node-1' : 'default', 'trips', '0')
    const hasLeft = (): boolean =>
      kind === 'tier'
        ? loadState(thisMachine.fs, directory).offsetFirst >= 200
        : segmentBases(readdirSync(directory)).filter((base) =>
            readStub(thisMachine.fs, path.join(directory, segmentFileName(base))),
          ).length >= 2
    const topic: Topic = await walrus.topic('trips', { segmentEntries: 100, localRetention: { bytes: 0 } })
    const running = topic.consumer('running')
    await running.lag()
    await topic.consumer('stopped', { follow: false }).each(() => {})
    for (let count = 0; count < 55; count++)
      await topic.appendBatch(Array.from({ length: 10 }, () => crypto.getRandomValues(new Uint8Array(12_000))))
    await expect.poll(hasLeft).toBe(true)
    const droppedOf = async () => [...(await topic.groups()), ...(await topic.stats()).groups].map((one) => one.dropped)
    expect(await droppedOf()).toEqual(Array(4).fill(undefined))
    let handled = 0
    await topic.consumer('stopped', { follow: false }).each(() => void handled++)
    for await (const _record of running) if (++handled === 1100) break
    expect([handled, await droppedOf(), moves]).toEqual([1100, Array(4).fill(undefined), []])
  },
)
