import { execFileSync } from 'node:child_process'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { defineJournaledActor, type Walrus } from 'walrus-log'
import { numbers, valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { isAtLeast } from '../../scripts/release/releases.mjs'
import { openShared } from '../support/bundled.js'
import { FOLDERS, releasesFrom } from './folders.js'
import { expectQueues } from './stored-queues.js'

// `shared.tar.gz` contains a shared log (`data`) whose two processes were killed. Each of them wrote one round, `a` or `b`, with the keys
// `key-0` to `key-15`.
//
// | topic        | state |
// | ------------ | ----- |
// | `mails`      | `ROUND KEY` for each round and key; the recurring record `paused`, which is paused |
// | `sent`       | the output of the stage `sender`, which was copying `mails` |
// | `mails.dead` | two letters of the group `picky`: one is pending, and one was redriven with the value `edited` |
// | `lists`      | an entity for each key, with the events `ROUND told` and `ROUND asked` |
// | `latest`     | 0 to 399 under three keys, compacted into merged segments |
//
// From 0.7.0 on, it also has queues: see stored-queues.ts. From 0.9.0 on, two further processes were killed in turn while their
// calls hung:
//
// | topic    | state |
// | -------- | ----- |
// | `videos` | a queue with the suspect `hangs`, and the job `failed`, whose hook has not returned |
// | `frames` | two records. The first is a suspect of the group `encoder`, a stage on a thread |
const RELEASES = releasesFrom('0.6.0')
const ROUNDS = ['a', 'b']
const KEYS = numbers(0, 16).map((number) => `key-${number}`)

const list = defineJournaledActor<{ items(): string[] }, string[], string>({
  initial: [],
  apply: (items, item) => [...items, item],
  commands: (_context, { state }) => ({ items: () => state() }),
})

async function expectCrashes(walrus: Walrus): Promise<void> {
  const videos = await walrus.queue('videos')
  expect(await videos.get('hangs')).toMatchObject({ crashes: 2, isSuspect: true, attempts: 0 })
  expect((await videos.admin.status()).stats.attempts).toMatchObject({ outcomes: { crashed: 2 }, repeatedCrashes: 1 })
  await videos.retry('hangs', { delayed: true })
  const failed: string[] = []
  videos.work(() => 'encoded', { onFailed: ({ id }) => failed.push(id) })
  expect(await videos.result('hangs')).toBe('encoded')
  await expect.poll(() => failed).toEqual(['failed'])

  const frames = await walrus.topic('frames', { create: false })
  const inFlight: unknown[] = []
  const encoder = frames.consumer('encoder', { follow: false })
  await encoder.each(async () => inFlight.push(await frames.inFlight('encoder')), { deadLetters: 'frames.dead' })
  expect(inFlight[0]).toMatchObject([{ offset: 0, attempt: 1, isAlone: true }])
}

test.each(RELEASES)('a shared log resumes from what the killed processes of release %s left', async (release) => {
  const directory = temporaryDirectory()
  const archive = fileURLToPath(new URL(`${FOLDERS[release]}/shared.tar.gz`, import.meta.url))
  execFileSync('tar', ['-xzf', archive, '-C', directory])
  const walrus = await openShared(path.join(directory, 'data'))
  const [mails, sent, dead, latest] = await Promise.all(
    ['mails', 'sent', 'mails.dead', 'latest'].map((name) => walrus.topic(name, { create: false })),
  )

  const written = ROUNDS.flatMap((round) => KEYS.map((key) => `${round} ${key}`)).sort()
  await mails.consumer('sender', { follow: false }).transform(({ value }, tx) => tx.append(sent, value))
  for (const topic of [mails, sent]) {
    const values = await valuesOf(topic)
    expect(values.filter((value) => value !== 'edited').sort(), topic.name).toEqual(written)
  }
  expect((await mails.scheduled({ recurring: true })).records).toMatchObject([{ id: 'paused', isPaused: true }])

  expect(await dead.deadLetters()).toMatchObject({ count: 1 })
  const redriven: unknown[] = []
  await mails.consumer('picky', { follow: false }).each(({ value, isRedriven }) => {
    if (isRedriven) redriven.push(value)
  })
  expect(redriven).toEqual(['edited'])

  const lists = await walrus.entities(list, { topic: 'lists' })
  const events = ROUNDS.flatMap((round) => [`${round} told`, `${round} asked`])
  for (const key of KEYS) expect(await lists.get(key).ask.with({ timeoutMs: 120_000 }).items(), key).toEqual(events)
  expect((await valuesOf(latest)).slice(-3)).toEqual([397, 398, 399])
  const [hasRevisions, hasCountsAndPlaces] = ['0.8.0', '0.9.0'].map((first) => isAtLeast(release, first))
  if (isAtLeast(release, '0.7.0')) await expectQueues(walrus, { isRunning: true, hasRevisions, hasCountsAndPlaces })
  if (isAtLeast(release, '0.9.0')) await expectCrashes(walrus)
})
