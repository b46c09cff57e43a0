import { Walrus } from '@walrus-log/actors'
import { expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { valuesOf, walrus } from './support/walrus-command.js'

test('stats shows failed deliveries, and redrive works once the log is unlocked', async () => {
  const dir = temporaryDirectory()
  const log = await Walrus.open(dir, { writerThreadsMax: 1 })
  onTestFinished(() => log.close())
  const topic = await log.topic('t', { codec: 'utf8' })
  await topic.producer().appendBatch(['a', 'b', 'c'])
  const consumer = topic.consumer('g', { follow: false })
  await consumer.each(({ value }) => value === 'b' || Promise.reject('no'), { retryMs: [0], deadLetters: 'dead' })
  const locked = await walrus(['redrive', 'dead', '--dir', dir])
  expect([locked.code, locked.stderr]).toEqual([
    1,
    expect.stringMatching(/^LOCKED: .* call listenConsole\(walrus\) in that application/),
  ])
  await log.close()

  const { stdout } = await walrus(['stats', 't', '--dir', dir])
  expect(stdout).toMatch(/lag\W+waiting\W+retrying\W+failed tries\W+dead letters\W+t\W+g\W+0\W+3\W+0\W+0\W+0\W+4\W+2\W/)
  const first = await walrus(['redrive', 'dead', '--dir', dir, '--limit', '1', '--json'])
  expect(JSON.parse(first.stdout)).toEqual({ dir, topic: 'dead', redriven: 1, skipped: 0 })
  expect(await walrus(['redrive', 'dead', '--dir', dir])).toEqual({
    code: 0,
    stdout: 'Redrove 1 dead letter of dead\n',
    stderr: '',
  })
  expect((await valuesOf(dir, 't')).slice(3).sort()).toEqual(['a', 'c'])
})
