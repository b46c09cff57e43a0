import { relative } from 'node:path'
import { defineConfig } from 'vitest/config'
import { BaseSequencer, ForksPoolWorker, type TestSpecification } from 'vitest/node'
import { EVENTUALLY } from './packages/core/test/support/waiting.js'
import { packageFolders, root } from './scripts/prepare.mjs'
import { testLimitMs, USUAL_LIMIT_MS } from './scripts/test-limits.mjs'
import { filesOf, isLong, sliceOf, WORKERS } from './scripts/test-tiers.mjs'

const pathOf = (file: string): string => relative(root, file).replaceAll('\\', '/')

/** Starts the long files and the slice first, so that none runs alone at the end. The others keep Vitest's order. */
class LongFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const slice = sliceOf(process.env)
    const {
      long = [],
      sliced = [],
      other = [],
    } = Object.groupBy(await super.sort(files), ({ moduleId }) => {
      const file = pathOf(moduleId)
      return isLong(file) ? 'long' : slice.includes(file) ? 'sliced' : 'other'
    })
    return [...long, ...sliced, ...other]
  }
}

/** Long enough that starting processes costs little. */
const FORK_MS_MAX = 40_000
const POOL = 'short-lived-forks'

/** A process keeps the modules of all its test files, and a large heap slows every garbage collection and every start of a child. */
class ShortLivedFork extends ForksPoolWorker {
  override readonly name = POOL
  readonly #startMs = performance.now()
  /** Decided once for each file, because Vitest asks twice and expects one answer. */
  #isYoung = true

  override send(...args: Parameters<ForksPoolWorker['send']>): void {
    this.#isYoung = performance.now() - this.#startMs < FORK_MS_MAX
    super.send(...args)
  }

  canReuse(): boolean {
    return this.#isYoung
  }
}

/** `npm run bench resources`: the files that also measure memory or processor time (packages/core/test/support/measured.ts). */
const RESOURCES = [
  'packages/actors/test/{log/backpressure,log/leaks,system/process}.test.ts',
  'packages/cluster/test/{replication/rules,world/outage}.test.ts',
]

/** Set by scripts/test.mjs. If it is unset, the files named on the command line run regardless of their tier. */
const tier = process.env['WALRUS_TEST_TIER'] ?? 'all'
// A few patterns, because matching every file against a list of all the tests takes a second.
const ALL = [...packageFolders().map((folder) => `${pathOf(folder)}/test`), 'test', 'examples', 'scripts'].map(
  (folder) => `${folder}/**/*.test.ts`,
)
const files = { all: ALL, resources: RESOURCES }[tier] ?? [...filesOf(tier), ...sliceOf(process.env)]

/** Started in a package's folder, Vitest runs that package's tests. They expect the root as their working directory. */
const folder = pathOf(process.cwd())
process.chdir(root)

export default defineConfig({
  test: {
    root,
    include: folder === '' ? files : files.filter((file) => file.startsWith(`${folder}/`)),
    tags: [
      { name: 'deep', description: 'runs in the deep tier' },
      { name: 'linux', description: 'needs Linux, and is skipped elsewhere', skip: process.platform !== 'linux' },
    ],
    globalSetup: ['scripts/vitest-setup.mjs', 'scripts/vitest-compile-cache.mjs'],
    setupFiles: 'scripts/vitest-globals.mjs',
    // Tests block their thread while they wait for workers, so they run in processes. Files share processes, because starting one takes as
    // long as running many files. A test that changes a global must restore it.
    pool: { name: POOL, createPoolWorker: (options) => new ShortLivedFork(options) },
    isolate: false,
    maxWorkers: WORKERS,
    sequence: { sequencer: LongFirst },
    testTimeout: testLimitMs(process.env),
    hookTimeout: USUAL_LIMIT_MS,
    expect: { poll: { timeout: EVENTUALLY.timeout } },
    reporters: ['default', 'json'],
    outputFile: { json: process.env['WALRUS_TEST_RESULTS'] ?? 'node_modules/.cache/vitest-results.json' },
    // Test the published code: Node itself loads the built files once per process, in both tests and workers.
    server: { deps: { external: [/\/dist\//] } },
  },
})
