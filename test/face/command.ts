import fs from 'node:fs'
import path from 'node:path'
import { expect, test } from 'vitest'
import { until } from '../../packages/cluster/test/nodes/node-processes.js'
import { appendNumbers, numbers, sorted, valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { startWalrus, walrus, walrusIngest } from '../../packages/command/test/support/walrus-command.js'
import type { ClusterHost } from './hosts.js'

const linesOf = (from: number, to: number): string => numbers(from, to).join('\n').concat('\n')

export function commandTests(host: ClusterHost): void {
  const flags = async (): Promise<string[]> => ['--cluster', (await host.addresses()).join()]

  /** Runs a subcommand, expects it to succeed, and returns its output. */
  async function printed(...words: string[]): Promise<string> {
    const { code, stdout, stderr } = await walrus([...words, ...(await flags())])
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' })
    return stdout
  }

  test('ingest verifies its records, and --resume skips those already ingested unless the topic was recreated', async () => {
    const file = path.join(temporaryDirectory(), 'visits.ndjson')
    const ingest = async (): Promise<unknown> => (await walrusIngest([file, '--resume', ...(await flags())])).summary
    fs.writeFileSync(file, linesOf(0, 100))
    const dir = (await host.addresses()).join()
    expect(await ingest()).toMatchObject({ dir, topic: 'visits', records: 100, resumed: 0, verified: true })
    fs.appendFileSync(file, linesOf(100, 150))
    expect(await ingest()).toMatchObject({ records: 50, resumed: 100, verifiedRecords: 150, verified: true })
    expect(sorted(await valuesOf(await (await host.walrus()).topic<number>('visits')))).toEqual(numbers(0, 150))
    expect(await printed('delete', 'visits')).toBe('Deleted topic visits\n')
    expect(await ingest()).toMatchObject({ records: 150, resumed: 0, verified: true })
  })

  test('the commands topics, read, trim and stats report consistent results for a topic and its group', async () => {
    await appendNumbers(await (await host.walrus()).topic<number>('steps', { codec: 'json' }), 0, 10)
    expect(JSON.parse(await printed('topics', '--json')).topics).toContainEqual(
      expect.objectContaining({ name: 'steps', records: 10 }),
    )
    expect(await printed('read', 'steps', '--values', '--group', 'g', '--limit', '6')).toBe(linesOf(0, 6))
    await printed('trim', 'steps', '--before', '4')
    expect(await printed('read', 'steps', '--values')).toBe(linesOf(4, 10))
    const watched = await printed('stats', 'steps', '--watch', '--limit', '1')
    expect(watched).toMatch(/^\S+ {2}topic steps: 6 records.*\n\S+ {2}group g of steps: lag 4.*\n$/)
    const { code, stderr } = await walrus(['stats', 'no-steps', ...(await flags())])
    expect([code, stderr]).toEqual([2, expect.stringMatching(/^UNKNOWN_TOPIC/)])
  })

  test('read --follow --group runs until Ctrl-C, and commits the records that it printed', async () => {
    const news = await (await host.walrus()).topic<number>('bulletins', { codec: 'json' })
    const { child, output, ended } = startWalrus([
      'read',
      'bulletins',
      '--values',
      '--follow',
      '--group',
      'g',
      ...(await flags()),
    ])
    for (const to of [3, 6]) {
      await appendNumbers(news, to - 3, to)
      await until('all records are printed', async () => output.stdout === linesOf(0, to))
    }
    child.kill('SIGINT')
    expect(await ended).toMatchObject({ code: 130, stderr: '' })
    expect((await news.stats()).groups).toMatchObject([{ lag: 0, members: 0 }])
  })

  test('redrive redelivers dead letters to a running consumer', async () => {
    const bills = await (await host.walrus()).topic<number>('bills', { codec: 'json' })
    await appendNumbers(bills, 0, 2)
    const consumer = bills.consumer('g')
    const running = consumer.each(({ offset }) => offset >= 2 || Promise.reject('no'), { deadLetters: 'bills.dead' })
    await until('both records are dead letters', async () => consumer.stats().deadLetters === 2)
    expect(await printed('redrive', 'bills.dead')).toBe('Redrove 2 dead letters of bills.dead\n')
    await until('both are handled', async () => consumer.stats().handled === 2)
    await Promise.all([consumer.close(), running])
  })
}
