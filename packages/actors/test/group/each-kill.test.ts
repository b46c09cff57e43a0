import { once } from 'node:events'
import fs from 'node:fs'
import path from 'node:path'
import { expect, test } from 'vitest'
import { timesOf } from '../../../core/test/support/stride.js'
import { openLog, randomOf, readAll, startProcess, temporaryDirectory } from '../log/fixture.js'

const KILLS = timesOf(2, 30)
const RECORDS = 70 * (KILLS + 1)
const KEYS = 7
const PARALLEL = 4
/** After each kill, both consumers may repeat the attempts that they had in flight. */
const REPEATS_MAX = 2 * PARALLEL * KILLS

test('kill -9 during each() loses no record or attempt, keeps the order per key, and repeats few attempts', async () => {
  const random = randomOf('kill each')
  const directory = temporaryDirectory()
  const file = path.join(directory, 'tries')
  const values = Array.from({ length: RECORDS }, (_none, value) => value)
  const filling = await openLog(directory, { durability: 'disk' })
  const producer = (await filling.topic('t', { codec: 'json', partitions: 2 })).producer()
  await Promise.all(values.map((value) => producer.append(value, { key: String(value % KEYS) })))
  await filling.close()
  for (let run = 0; run <= KILLS; run++) {
    const child = startProcess('each', { directory, parallel: PARALLEL, file })
    let left = run < KILLS ? 1 + Math.floor(random() * 40) : Number.POSITIVE_INFINITY
    child.on('message', () => --left === 0 && child.kill('SIGKILL'))
    expect(await once(child, 'close')).toEqual(run < KILLS ? [null, 'SIGKILL'] : [0, null])
  }

  const tries = fs.readFileSync(file, 'utf8').trimEnd().split('\n')
  const firsts = [...new Set(tries)]
  const triesOf = (value: number): string[] =>
    (value % 10 === 0 ? [1, 2, 3] : [1]).map((attempt) => `${value} ${attempt}`)
  for (let key = 0; key < KEYS; key++) {
    const expected = values.filter((value) => value % KEYS === key).flatMap(triesOf)
    expect(firsts.filter((line) => Number.parseInt(line, 10) % KEYS === key)).toEqual(expected)
  }
  expect(tries.length - firsts.length).toBeLessThanOrEqual(REPEATS_MAX)
  const letters = await readAll(await (await openLog(directory)).topic<number>('dead'))
  expect(new Set(letters.map(({ value }) => value))).toEqual(new Set(values.filter((value) => value % 50 === 0)))
})
