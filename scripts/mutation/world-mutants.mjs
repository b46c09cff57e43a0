// Switches off each rule of scripts/mutation/world-rules.mjs in turn, and says after how many seeds a simulation, or which test, finds that:
// `npm run mutants:world [-- --only PART,PART --seeds N]`. Exit code 1 where it does not. It works on a copy.

import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { readOptions } from '../options.mjs'
import { prepare, root } from '../prepare.mjs'
import { configureTests, copyTree } from './copy-tree.mjs'
import { builtFile, rulesOf, withSwitches } from './find-mutants.mjs'
import { testFile } from './rules/world-rule.mjs'
import { WORLD_RULES } from './world-rules.mjs'

const { values } = readOptions('Switches off each rule of a cluster, and runs simulated clusters until one notices.', {
  only: { type: 'string', default: '', help: 'parts of the names of rules, with commas; the others are left out' },
  seeds: { type: 'number', default: '5000', help: 'after so many seeds a rule counts as not found' },
})
await prepare()
const place = copyTree({
  packages: ['core', 'actors', 'ingest', 'store', 'kafka', 'cluster', 'command'],
  name: 'world-mutants',
})
const wanted = [...WORLD_RULES.entries()].filter(([, { name }]) =>
  values.only.split(',').some((part) => name.includes(part)),
)
const mutants = wanted.flatMap(([index, { name, places }]) =>
  places.flatMap((one) => rulesOf('', [[name, ...one]])).map((mutant) => ({ ...mutant, number: index + 1 })),
)
for (const [file, text] of withSwitches(mutants)) writeFileSync(join(place, builtFile(file)), text)
configureTests(place)

/**
 * Each story's file below `packages`, and how to run a seed with that file's exports.
 *
 * @type {Record<import('./rules/world-rule.mjs').Story, [string, (exports: any, seed: number) => Promise<void>]>}
 */
const STORIES = {
  world: ['cluster/test/world/world-story.ts', ({ WorldStory }, seed) => new WorldStory(seed).run()],
  programs: [
    'cluster/test/programs/programs.ts',
    ({ WorldStory, Programs }, seed) => new WorldStory(seed).run((/** @type {unknown} */ world) => new Programs(world)),
  ],
  securing: ['cluster/test/world/securing-story.ts', ({ SecuringStory }, seed) => new SecuringStory(seed).run()],
  bank: ['cluster/test/applications/bank-story.ts', ({ BankStory }, seed) => new BankStory(seed).run()],
  kafka: ['cluster/test/kafka/simulation/kafka-story.ts', ({ KafkaStory }, seed) => new KafkaStory(seed).run()],
  store: ['store/test/simulation/protocol-story.ts', ({ ProtocolStory }, seed) => new ProtocolStory(seed).run()],
}

// All rules share one process, because it takes many seeds until the code is compiled and fast.
const needed = new Set(wanted.filter(([, { test }]) => test === undefined).map(([, { story = 'world' }]) => story))
if (needed.has('programs')) needed.add('world')
const exported = {}
if (needed.size > 0) {
  const { build } = await import('rolldown')
  const dir = join(place, 'packages/cluster/dist/stories')
  /** Only a package's own files know its name with `#`. @param {string} id */
  const paths = (id) =>
    id.replace(/^#(actors|store)/, (_, name) => pathToFileURL(join(place, 'packages', name, 'dist')).href)
  await build({
    input: Object.fromEntries([...needed].map((story) => [story, join(place, 'packages', STORIES[story][0])])),
    platform: 'node',
    external: [/^#/, /^@walrus-log\//],
    tsconfig: false,
    output: { dir, paths },
  })
  for (const story of needed) Object.assign(exported, await import(pathToFileURL(join(dir, `${story}.js`)).href))
}
/** @type {{ chosen: number }} */
const switches = /** @type {any} */ (globalThis).walrusMutants

/** What the seed's story says without that rule, if it fails. @param {number} seed @param {number} number @param {keyof typeof STORIES} story */
async function failureOf(seed, number, story) {
  switches.chosen = number
  try {
    await STORIES[story][1](exported, seed)
    return undefined
  } catch (error) {
    return /** @type {Error} */ (error).message.split('\n')[0]
  }
}

/** @param {number} number @param {keyof typeof STORIES} story */
async function bySeeds(number, story) {
  for (let seed = 1; seed <= Number(values.seeds); seed++) {
    const failure = await failureOf(seed, number, story)
    if (failure === undefined) continue
    if ((await failureOf(seed, 0, story)) === undefined) return `seed ${seed}: ${failure}`
    process.stderr.write(`Seed ${seed} fails with all rules, too\n`)
  }
  return undefined
}

const vitest = join(root, 'node_modules/vitest/vitest.mjs')
/** Without some rules a test never ends. */
const TEST_MS = 20_000
/** Whether tests pass with all rules. @type {Map<string, boolean>} */
const sound = new Map()

/** @param {[string, string]} test @param {number} number */
function byTest([file, name], number) {
  /** @param {number} chosen */
  const passes = (chosen) =>
    spawnSync(process.execPath, [vitest, 'run', testFile(file), '-t', name, '--testTimeout', String(TEST_MS)], {
      cwd: place,
      env: { ...process.env, WALRUS_MUTANT: String(chosen) },
    }).status === 0
  if (passes(number)) return undefined
  const test = `${file}.test.ts, the test with '${name}'`
  if (!sound.has(test)) sound.set(test, passes(0))
  if (sound.get(test)) return test
  process.stderr.write(`${test} fails with all rules, too\n`)
  return undefined
}

let missed = 0
for (const [index, { name, test, story = 'world' }] of wanted) {
  const found = test === undefined ? await bySeeds(index + 1, story) : byTest(test, index + 1)
  if (found === undefined) missed++
  process.stdout.write(`${name}: ${found ?? 'NOT FOUND'}\n`)
}
process.exit(missed === 0 ? 0 : 1)
