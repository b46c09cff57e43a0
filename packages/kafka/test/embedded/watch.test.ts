import { setImmediate } from 'node:timers/promises'
import { RawLog } from '@walrus-log/actors/internal/log/raw/raw-log.js'
import { expect, onTestFinished, test } from 'vitest'
import { openLog } from '../../../actors/test/log/fixture.js'

// A long poll renews its watch immediately. If the watch fired in the same event loop turn, the thread would never see the log close.
test.each(['has a record', 'is deleted', 'is in a log that closes'])(
  'a watch on a partition that %s wakes in a later turn of the event loop',
  async (state) => {
    const walrus = await openLog()
    const topic = await walrus.topic('trips', { codec: 'utf8' })
    const log = await RawLog.attach(walrus.handle(), 'the test', '')
    onTestFinished(() => log.close())
    const [partition] = log.topics.get('trips')!.partitions!
    if (state === 'has a record') await topic.producer().append('a')
    else if (state === 'is deleted') await log.deleteTopic('trips')
    else {
      void walrus.close()
      await log.closing
    }

    const order: string[] = []
    const turn = setImmediate().then(() => order.push('turn'))
    await new Promise<void>((resolve) => partition.watch(0, resolve))
    order.push('woken')
    await turn
    expect(order).toEqual(['turn', 'woken'])
  },
)
