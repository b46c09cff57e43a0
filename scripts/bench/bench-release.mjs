// The speed gate: compares this build's throughput with the last release's, in pairs of new processes. `npm run bench:release`.
// speed-verdict.mjs has the rule.

import { readOptions, refuse } from '../options.mjs'
import { prepare, root } from '../prepare.mjs'
import { buildEarlier, findEarlier, ignorePrebuilt, LAST_RELEASE } from './earlier-build.mjs'
import { hasVerdict, intervalOf, isTooSlow, measureRatios, PAIRS_MIN, RATIO_MIN } from './speed-verdict.mjs'
import { Subject } from './subjects.mjs'

/** @typedef {keyof typeof import('./subjects.mjs').PLACES} Place */

const LOG = 'append-1 append-16 append-100 send read each ask subscription job-1 job-100 backlog'.split(' ')
const ASKS = 'write-100 read-100 id-100 write-1'.split(' ')
/** @type {[Place, string[]][]} */
const WORKLOADS = [
  ['host', LOG],
  ['cluster', [...LOG, 'put-16']],
  ['shared-asks', ASKS],
  ['cluster-asks', ASKS],
]

const MINUTES_MAX = 25
/** The pairs end this much earlier, so that only a hang reaches the limit. */
const SPARE_MS = 45_000
const WARM_UP_MS = 1200
const MEASURED_MS = 1600
/** Short turns let both builds see the same load from the rest of the machine. */
const TURN_MS = 100

const { values, positionals } = readOptions(
  `Compares this build's throughput with the last release's, in at most ${MINUTES_MAX} minutes. Exits with 1 if a workload's upper 99 % bound is below ${RATIO_MIN}.
With any argument, the run gates nothing.`,
  {
    earlier: { type: 'string', help: 'a version, commit or built directory to compare with instead' },
    pairs: {
      type: 'number',
      help: `measure each workload in exactly this many pairs, at least ${PAIRS_MIN}, without a time limit`,
    },
  },
  'workloads or places, such as each, cluster or host/send (default: all)',
)
/** @param {string} place @param {string} name */
const namesOf = (place, name) => [place, name, `${place}/${name}`]
const known = WORKLOADS.flatMap(([place, names]) => names.flatMap((name) => namesOf(place, name)))
for (const word of positionals)
  if (!known.includes(word))
    refuse(
      `Unknown workload ${word}; the places have these:${WORKLOADS.map(([place, names]) => `\n  ${place}: ${names.join(', ')}`).join('')}`,
    )
if (Number(values.pairs) < PAIRS_MIN) refuse(`--pairs must be at least ${PAIRS_MIN}`)
const isGate = positionals.length === 0 && values.earlier === undefined && values.pairs === undefined
const earlier = values.earlier ?? LAST_RELEASE

/** @param {string} reason @returns {never} */
const giveUp = (reason) => refuse(`No verdict: ${reason}`)

const minutesSoFar = () => (performance.now() / 60_000).toFixed(1)

/** Repeats a step until the time is up. @param {number} ms @param {() => Promise<unknown>} step */
async function repeatFor(ms, step) {
  for (const endMs = performance.now() + ms; performance.now() < endMs;) await step()
}

/** The ratio of the first subject's rate to the second's. @param {Subject[]} subjects @param {string} name */
async function ratioOf(subjects, name) {
  const runBoth = (/** @type {number} */ ms) => Promise.all(subjects.map((subject) => subject.measure(name, ms)))
  // The first run includes the workload's set-up.
  await runBoth(TURN_MS)
  await repeatFor(WARM_UP_MS, () => runBoth(WARM_UP_MS / 4))
  const sums = [0, 0]
  await repeatFor(MEASURED_MS, async () => {
    // This order cancels a steady drift.
    for (const at of [0, 1, 1, 0]) sums[at] += await subjects[at].measure(name, TURN_MS)
  })
  return sums[0] / sums[1]
}

/** @param {string[]} builds this one and the earlier one @param {Place} place @param {string[]} names @param {boolean} isSwapped */
async function measurePair(builds, place, names, isSwapped) {
  const ordered = isSwapped ? builds.toReversed() : builds
  const subjects = await Promise.all(ordered.map((build) => Subject.start(build, place)))
  /** @type {Map<string, number>} */
  const ratios = new Map()
  for (const name of names.filter((name) => subjects[isSwapped ? 0 : 1].workloads.includes(name)))
    ratios.set(name, (await ratioOf(subjects, name)) ** (isSwapped ? -1 : 1))
  await Promise.all(subjects.map((subject) => subject.stop()))
  return ratios
}

/** @param {string} place @param {string} name @param {number[]} ratios */
function lineOf(place, name, ratios) {
  const [ratio, lower, upper] = Object.values(intervalOf(ratios)).map((value) => value.toFixed(3))
  const mark = isTooSlow(ratios) ? '  too slow' : ''
  return `${`${place}/${name}`.padEnd(24)}${ratio}  ${lower} to ${upper}${String(ratios.length).padStart(7)}${mark}`
}

async function compare() {
  const builds = [root, values.earlier === undefined ? buildEarlier(earlier) : findEarlier(earlier)]
  const limitMs = values.pairs === undefined ? MINUTES_MAX * 60_000 : Number.MAX_SAFE_INTEGER
  if (values.pairs === undefined)
    setTimeout(giveUp, limitMs - performance.now(), `a workload still ran after ${MINUTES_MAX} minutes`).unref()
  const isChosen = (/** @type {string[]} */ names) =>
    positionals.length === 0 || names.some((name) => positionals.includes(name))
  const chosen = new Map(
    WORKLOADS.map(([place, names]) => [place, names.filter((name) => isChosen(namesOf(place, name)))]),
  )
  /** @type {Record<string, number>} */
  const pairs = {}
  const rows = await measureRatios(
    chosen,
    (place, names) => {
      pairs[place] = (pairs[place] ?? 0) + 1
      // It names no workload, because that would show the verdict before the run ends.
      process.stderr.write(`Measuring a pair, at ${minutesSoFar()} minutes\n`)
      return measurePair(builds, place, names, pairs[place] % 2 === 0)
    },
    {
      leftMs: () => limitMs - SPARE_MS - performance.now(),
      needs: values.pairs === undefined ? undefined : (ratios) => ratios.length < Number(values.pairs),
    },
  )
  if (rows.length === 0) giveUp(`${earlier} has none of these workloads`)
  const measured = rows.filter(({ ratios }) => ratios.length >= PAIRS_MIN)
  const slow = measured.filter(({ ratios }) => isTooSlow(ratios)).map(({ place, name }) => `${place}/${name}`)
  if (values.pairs === undefined && !hasVerdict(rows.map(({ ratios }) => ratios)))
    giveUp(`${MINUTES_MAX} minutes were too few to rule out a large loss in every workload; use a quiet machine`)
  const lacking = [...chosen].flatMap(([place, names]) =>
    names
      .filter((name) => !rows.some((row) => row.place === place && row.name === name))
      .map((name) => `${place}/${name}`),
  )
  const report = [
    `${'workload'.padEnd(24)}ratio  99 % bounds     pairs`,
    ...measured.map(({ place, name, ratios }) => lineOf(place, name, ratios)),
    ...(lacking.length > 0 ? [`Not measured, because ${earlier} lacks them: ${lacking.join(', ')}`] : []),
    `${slow.length === 0 ? 'Passed: no workload' : `Failed: ${slow.join(', ')}`} proved slower than ${earlier}. It took ${minutesSoFar()} minutes.`,
  ]
  return { passed: slow.length === 0, report }
}

await prepare()
if (isGate) ignorePrebuilt()
const { passed, report } = await compare()
process.stdout.write(`${report.join('\n')}\n${isGate ? '' : 'This run gates nothing.\n'}`)
if (isGate && !passed) process.exitCode = 1
