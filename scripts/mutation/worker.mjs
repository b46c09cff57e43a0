// A long-lived child process of runner.mjs, started in a copy of the tree. It runs either test files or simulation seeds.

import { writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'

/** @typedef {import('./runner.mjs').Result} Result */

/** Tells the parent that what follows is the test's doing, and not the runner's. */
const started = () => void process.send?.('started')

/** Lets a test file report which mutants it reached (find-mutants.mjs). */
const SETUP = `import { afterAll } from 'vitest'
afterAll(({}, file) => {
  file.meta.reached = Object.keys(globalThis.walrusMutants?.reached ?? []).map(Number)
})`

/** Vitest starts once and keeps its transforms. Each run gets a new process, so no mutant leaves anything to the next. */
async function testRunner() {
  const { createVitest } = await import('vitest/node')
  const setup = resolve(`setup-${process.pid}.mjs`)
  writeFileSync(setup, SETUP)
  const vitest = await createVitest('test', {
    config: false,
    watch: false,
    cache: false,
    pool: 'forks',
    strictTags: false,
    setupFiles: [setup],
    // The parent enforces the time limit, because only it can end an endless loop.
    testTimeout: 0,
    hookTimeout: 0,
    expect: { poll: { timeout: 120_000 } },
    server: { deps: { external: [/\/dist\//] } },
    reporters: [{ onTestModuleQueued: started }],
  })
  await vitest.standalone()
  const [project, baseEnv] = [vitest.getRootProject(), process.env]
  /** @param {import('./runner.mjs').TestRun} run @returns {Promise<Result>} */
  return async ({ file, titles, env, bail = 0 }) => {
    process.env = { ...baseEnv, ...env }
    project.config.bail = vitest.config.bail = bail
    const testNamePattern = new RegExp(titles.map((title) => title.replace(/[^\w ]/g, '\\$&')).join('|'))
    vitest.state.filesMap.clear()
    const run = await vitest.runTestSpecifications([project.createSpecification(resolve(file), { testNamePattern })])
    const [module] = run.testModules
    const tests = [...module.children.allTests()]
      .filter((test) => ['passed', 'failed'].includes(test.result().state))
      .map((test) => ({
        title: test.fullName.replaceAll(' > ', ' '),
        ms: test.diagnostic()?.duration ?? 0,
        error: test.result().errors?.[0]?.message,
      }))
    const errors = [module, ...module.children.allSuites()].flatMap((suite) => suite.errors())
    const [error] = /** @type {Error[]} */ ([...errors, ...run.unhandledErrors])
    return { tests, error: error && String(error.message), reached: Reflect.get(module.meta(), 'reached') }
  }
}

/** Each story's file below `packages`, and the class that runs a seed. @type {Record<string, [string, string]>} */
const STORIES = {
  world: ['cluster/test/world/world-story.ts', 'WorldStory'],
  programs: ['cluster/test/programs/programs.ts', 'WorldStory'],
  limits: ['cluster/test/programs/limits-story.ts', 'LimitsStory'],
  securing: ['cluster/test/world/securing-story.ts', 'SecuringStory'],
  bank: ['cluster/test/applications/bank-story.ts', 'BankStory'],
  transactions: ['cluster/test/applications/transactions/transaction-story.ts', 'TransactionStory'],
  queues: ['cluster/test/applications/queues/queue-story.ts', 'QueueStory'],
  sinks: ['cluster/test/applications/sinks/cluster-story.ts', 'SinkStory'],
  kafka: ['cluster/test/kafka/simulation/kafka-story.ts', 'KafkaStory'],
  kafkaTransactions: ['cluster/test/kafka/simulation/kafka-story.ts', 'KafkaTransactionsStory'],
  store: ['store/test/simulation/protocol-story.ts', 'ProtocolStory'],
}

/** All seeds share one process, because the code is only fast after many of them. */
async function seedRunner() {
  const { build } = await import('rolldown')
  const dir = resolve(`packages/cluster/dist/stories-${process.pid}`)
  /** A `#` name resolves only inside its own package. @param {string} id */
  const paths = (id) =>
    id
      .replace('#actors/index.js', 'walrus-log')
      .replace(/^#(\w+)/, (_, name) => pathToFileURL(`packages/${name}/dist`).href)
  const input = Object.fromEntries(Object.entries(STORIES).map(([name, [file]]) => [name, resolve('packages', file)]))
  const [external, transform] = [[/^#/, /^@?walrus-log/], { target: 'es2022' }]
  await build({ input, platform: 'node', external, transform, tsconfig: false, output: { dir, paths } })
  /** @type {any} */
  const classes = {}
  for (const name in STORIES) Object.assign(classes, await import(pathToFileURL(join(dir, `${name}.js`)).href))
  /** @param {import('./runner.mjs').SeedRun} run @returns {Promise<Result>} */
  return async ({ story, seed, mutant }) => {
    Reflect.get(globalThis, 'walrusMutants').chosen = mutant
    const simulation = new classes[STORIES[story][1]](seed)
    started()
    const programs = story === 'programs' ? [(/** @type {unknown} */ world) => new classes.Programs(world)] : []
    const error = await (async () => void (await simulation.run(...programs)))().catch(String)
    // An unhandled rejection must end this seed's run, not the next one.
    await setImmediate()
    return { tests: [], error }
  }
}

const run = await (process.argv[2] === 'seeds' ? seedRunner() : testRunner())
process.on('message', async (request) => process.send?.(await run(/** @type {any} */ (request))))
process.on('disconnect', () => process.kill(-process.pid, 'SIGKILL'))
