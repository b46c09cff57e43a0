// Compares a server's small appends with those of an earlier build: `npm run bench requests`.

import { readOptions, refuse } from '../options.mjs'
import { prepare, root } from '../prepare.mjs'
import { findEarlier, LAST_RELEASE } from './earlier-build.mjs'
import { printRow, summaryOf } from './rows.mjs'
import { Subject } from './subjects.mjs'

const PLACES = /** @type {const} */ (['host-requests', 'shared-requests', 'cluster-requests'])
const WARM_UP_MS = 300
const RUN_MS = 150

const { values } = readOptions(
  'A server appends once for each request of 64 or 4 clients, on a plain log, a shared log and three nodes. Prints each rate, and its ratio to that of an earlier build.',
  {
    earlier: { type: 'string', default: LAST_RELEASE, help: 'a version, commit or built directory to compare with' },
    pairs: { type: 'number', default: '5', help: 'how often both builds are started' },
  },
)
if (Number(values.pairs) === 0) refuse('--pairs must be at least 1')
await prepare()
const builds = [root, findEarlier(String(values.earlier))]

printRow('', '', 'per second', 'ratio')
for (const place of PLACES) {
  /** Each pair's two rates, by workload. @type {Map<string, number[][]>} */
  const pairs = new Map()
  for (let pair = 0; pair < Number(values.pairs); pair++) {
    const subjects = await Promise.all(builds.map((build) => Subject.start(build, place)))
    for (const name of subjects[0].workloads) {
      const rates = [0, 0]
      for (const subject of subjects) await subject.measure(name, WARM_UP_MS)
      for (const at of [0, 1, 1, 0]) rates[at] += 500 * (await subjects[at].measure(name, RUN_MS))
      pairs.set(name, [...(pairs.get(name) ?? []), rates])
    }
    await Promise.all(subjects.map((subject) => subject.stop()))
  }
  for (const [name, rates] of pairs) {
    const [ours, ratios] = [rates.map(([rate]) => rate), rates.map(([rate, earlier]) => rate / earlier)]
    printRow(place, name, summaryOf(ours, 0), summaryOf(ratios, 2))
  }
}
