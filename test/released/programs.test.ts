import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster, Walrus } from 'walrus-log'
import { NodeProcesses } from '../../packages/cluster/test/nodes/node-processes.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { contentOf } from './content.js'
import { FOLDERS, isOutermost, releasesFrom } from './folders.js'

// `programs.tar.gz` contains the data that an application of the release wrote on one host (`host`) and on three nodes (`nodes`).
// `programs.json` lists the content of its topics. Of 20 mails, number 3 is a dead letter and number 7 awaits its second attempt.
// Customer n has paid n + 1 cents four times, and the customer `once` has paid 500 cents with a message id.
const RELEASES = releasesFrom('0.3.0')
const CUSTOMERS = Array.from({ length: 50 }, (_, number) => `c${number}@example.org`)

const openers = {
  host: (directory: string) => Walrus.open(path.join(directory, 'host')),
  async cluster(directory: string) {
    const nodes = new NodeProcesses()
    await nodes.startMoved(3, path.join(directory, 'nodes'))
    return Cluster.connect(nodes.addresses(), { timeoutMs: 120_000 })
  },
}

for (const release of RELEASES)
  for (const target of ['host', 'cluster'] as const) {
    const options = { tags: target === 'host' || isOutermost(release, RELEASES) ? [] : 'deep' }
    test(`an application resumes from the data that release ${release} wrote on a ${target}`, options, () =>
      resume(release, target),
    )
  }

async function resume(release: string, target: 'host' | 'cluster'): Promise<void> {
  const folder = fileURLToPath(new URL(FOLDERS[release], import.meta.url))
  const directory = temporaryDirectory()
  execFileSync('tar', ['-xzf', path.join(folder, 'programs.tar.gz'), '-C', directory])
  const walrus = await openers[target](directory)
  onTestFinished(() => walrus.close())

  const expected = JSON.parse(fs.readFileSync(path.join(folder, 'programs.json'), 'utf8'))[target]
  const content = JSON.parse(JSON.stringify(await contentOf(walrus)))
  for (const name of ['orders', 'mails', 'mails.dead']) expect(content[name], name).toEqual(expected[name])

  const attempts: unknown[] = []
  const delivery = (await walrus.topic('mails')).consumer('delivery', { follow: false })
  await delivery.each(({ value }, { attempt }) => void attempts.push({ value, attempt }), { retryMs: [3_600_000] })
  expect(attempts).toEqual([{ value: 7, attempt: 2 }])

  const url = new URL('./customer.actor.js', import.meta.url)
  const customers = await walrus.entities<typeof import('./customer.actor.js')>(url, { topic: 'customers' })
  const ask = (key: string, id?: string) => customers.get(key).ask.with({ id, timeoutMs: 120_000 })
  expect(await Promise.all(CUSTOMERS.map((key) => ask(key).balance()))).toEqual(CUSTOMERS.map((_, n) => 4 * (n + 1)))
  expect(await ask('once', 'payment-1').pay(500)).toBe(500)
  expect(await ask('once').pay(1)).toBe(501)
}
