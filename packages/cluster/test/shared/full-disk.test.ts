import { expect, test } from 'vitest'
import { randomOf } from '../../../core/test/support/random.js'
import { OneHost } from './one-host.js'

test.each([1000, 20_000])(
  'a consumer keeps its partitions while the new owner has a full disk for %i ms',
  async (ms) => {
    const host = new OneHost(randomOf(1))
    const jobs = { codec: 'utf8' } as const
    const calls: string[] = []
    const errors: unknown[] = []
    try {
      void host.start(async (walrus) => void (await (await walrus.topic('jobs', jobs)).append('long')))
      await host.pass(1000)
      for (let workers = 0; workers < 2; workers++) {
        const working = host.start(async (walrus) => {
          await (await walrus.topic<string>('jobs', jobs)).consumer('workers').each(({ value }, { signal }) => {
            calls.push(value)
            signal.onabort = () => calls.push('aborted')
            return new Promise(() => {})
          })
        })
        working.catch((error) => errors.push(error))
        await host.pass(3000)
      }
      host.kill(host.owner!)
      await host.pass(1000, () => host.owner !== undefined && !host.isOpening)
      host.disk.rates.set('disk full', 1)
      await host.pass(ms)
      host.disk.rates.clear()
      await host.pass(10_000)
      expect(host.disk.timesFull).toBeGreaterThan(0)
      expect({ calls, errors }).toEqual({ calls: ['long'], errors: [] })
    } finally {
      await host.release()
    }
  },
)
