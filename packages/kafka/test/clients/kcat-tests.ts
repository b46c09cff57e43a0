import { it } from 'vitest'
import { kcat } from '../../../../scripts/tools/kafka-clients.mjs'
import type { AtEnd } from '../../../cluster/test/support/temporary.js'
import type { Host } from './hosts.js'
import { run } from './processes.js'

/** kcat is built on an older librdkafka than confluent-kafka, and so uses older versions of each API. */
export function kcatTests(host: Host, atEnd: AtEnd): void {
  const call = async (words: string, input?: string) =>
    run(kcat(['-b', (await host.server()).address, ...words.split(' ')]), atEnd, input)
  const print = async (words: string) => (await call(words)).stdout

  it('auto-creates a topic, and round-trips null keys, tombstones and duplicate headers', async ({ expect }) => {
    await call('-P -t kcat-odd -p 0 -K: -Z -H trace=1 -H trace=2', 'a:one\n:no key\ngone:\n')
    expect(await print('-C -t kcat-odd -p 0 -e -f %o/%K/%S/%h;')).toBe(
      '0/1/3/trace=1,trace=2;1/-1/6/trace=1,trace=2;2/4/-1/trace=1,trace=2;',
    )
    const { brokers, topics } = JSON.parse(await print('-L -J -t kcat-odd'))
    expect([brokers.length, topics[0].partitions[0].replicas.length]).toEqual([host.brokers, host.brokers])
  })

  it('produces with each compression codec, with and without idempotence', async ({ expect }) => {
    let all = ''
    for (const codec of ['gzip', 'snappy', 'lz4', 'zstd']) {
      for (const idempotent of [true, false]) {
        const lines = `${codec}, ${idempotent}: ${'a text that shrinks '.repeat(20)}\n`.repeat(50)
        const { stderr } = await call(
          `-P -t kcat-codecs -p 0 -z ${codec} -X enable.idempotence=${idempotent} -d msg`,
          lines,
        )
        // librdkafka skips compression if it considers the broker too old for the codec. Only this debug line shows the codec used.
        expect(stderr).toMatch(new RegExp(`Produce MessageSet.*, ${codec}\\)`))
        all += lines
      }
    }
    expect(await print('-C -t kcat-codecs -p 0 -e')).toBe(all)
  })

  it("seeks by timestamp, and alternates with a native consumer in one group, each resuming from the other's offsets", async ({
    expect,
  }) => {
    const { walrus } = await host.server()
    const topic = await walrus.topic('kcat-native', { codec: 'utf8' })
    const producer = topic.producer()
    const startMs = Date.now()
    const append = (value: string, afterMs: number) => producer.append(value, { timestamp: startMs + afterMs })
    const member = () => print('-G kcat-group -X auto.offset.reset=earliest -e kcat-native')
    await append('one', 0)
    await append('two', 10)
    expect(await member()).toBe('one\ntwo\n')
    expect(await print(`-C -t kcat-native -e -o s@${startMs + 5}`)).toBe('two\n')

    await append('three', 20)
    const consumer = topic.consumer('kcat-group')
    for await (const { value } of consumer) {
      expect(value).toBe('three')
      await consumer.commit()
      break
    }
    await consumer.close()
    await append('four', 30)
    expect(await member()).toBe('four\n')
  })
}
