// Measures what an ask to an entity in another process costs, compared with an awaited append: `npm run bench asks`.

import { readOptions, refuse } from '../options.mjs'
import { prepare, root } from '../prepare.mjs'
import { printRow, summaryOf } from './rows.mjs'
import { Subject } from './subjects.mjs'

const RUN_MS = 500
/** A dozen threads compile their own copy of the code. Until they have, an ask costs several times as much. */
const WARM_UP_MS = 2500

const { values } = readOptions(
  "Two processes run the entities, and the second asks them, on a shared log and on three nodes. Prints each rate, and its share of as many callers' awaited appends. bench:release compares asks with a release's.",
  { rounds: { type: 'number', default: '7', help: 'number of runs per workload' } },
)
if (Number(values.rounds) === 0) refuse('--rounds must be at least 1')
await prepare()

printRow('', 'per second', 'share of appends')
for (const place of /** @type {const} */ (['shared-asks', 'cluster-asks'])) {
  const subject = await Subject.start(root, place)
  for (const name of subject.workloads) await subject.measure(name, WARM_UP_MS)
  const rates = new Map(subject.workloads.map((name) => [name, /** @type {number[]} */ ([])]))
  for (let round = 0; round < Number(values.rounds); round++)
    for (const [name, ofRounds] of rates) ofRounds.push(1000 * (await subject.measure(name, RUN_MS)))
  await subject.stop()
  for (const [name, ofRounds] of rates) {
    const [call, callers] = name.split('-')
    const appends = call === 'append' ? undefined : rates.get(`append-${callers}`)
    const shares = appends?.map((rate, round) => ofRounds[round] / rate)
    printRow(`${place}/${name}`, summaryOf(ofRounds, 0), shares ? summaryOf(shares, 2) : '')
  }
}
