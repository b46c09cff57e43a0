// A copy of the tree for those who break it on purpose: sources, built files and tests are copied, dependencies are linked. Bundles are not: what is compiled anew there is what runs.

import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SHARED_FOLDER } from '../build/bundle.mjs'
import { root } from '../prepare.mjs'

const SHARED = ['docs', 'scripts', 'tsconfig.base.json']

/**
 * Copies what the packages' tests need; the copy is gone when the process ends.
 *
 * @param {{ packages: string[], name: string }} options
 * @returns {string} the copy's root
 */
export function copyTree({ packages, name }) {
  const place = mkdtempSync(join(tmpdir(), `walrus-${name}-`))
  process.on('exit', () => rmSync(place, { recursive: true, force: true }))
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
  for (const part of SHARED) cpSync(join(root, part), join(place, part), { recursive: true })
  symlinkSync(join(root, 'node_modules'), join(place, 'node_modules'))
  for (const folder of packages) {
    const from = join(root, 'packages', folder)
    const to = join(place, 'packages', folder)
    // Links between the packages lead to those of the copy, for they are relative.
    cpSync(from, to, {
      recursive: true,
      verbatimSymlinks: true,
      filter: (file) =>
        !file.includes('/node_modules/.') &&
        !file.includes('.bundle.js') &&
        !file.endsWith(join('dist', SHARED_FOLDER)),
    })
  }
  // The packages' names stand for their bundles.
  writeFileSync(join(place, 'packages/core/dist/index.bundle.js'), "export * from './index.js'\n")
  if (packages.includes('actors')) {
    const folder = join(place, 'packages/actors/dist', SHARED_FOLDER)
    mkdirSync(folder)
    writeFileSync(join(folder, 'index.js'), "export * from '../index.js'\n")
  }
  return place
}

/**
 * Says to vitest which tests there are in a copy, and which are left out. They run one file after the other, in the order of
 * `WALRUS_TESTS_ORDER`, a list of what their names contain, up to the first that fails. What mattered of `find-mutants.mjs` in each is
 * appended to the file that `WALRUS_MATTERED` names.
 *
 * @param {string} place
 * @param {string[]} [exclude]
 */
export function configureTests(place, exclude = []) {
  const settings = {
    include: ['packages/*/test/**/*.test.ts'],
    exclude: ['**/node_modules/**', '**/dist/**', ...exclude],
    setupFiles: [join(place, 'vitest.setup.mjs')],
    pool: 'forks',
    // One process for all files: most of a short run would be the start of processes, and what comes first is first.
    isolate: false,
    maxWorkers: 1,
    bail: 1,
    testTimeout: 600_000,
    hookTimeout: 600_000,
    reporters: ['dot', 'json'],
  }
  writeFileSync(
    join(place, 'vitest.setup.mjs'),
    `import { appendFileSync } from 'node:fs'
import { afterAll, expect } from 'vitest'
const file = process.env.WALRUS_MATTERED
globalThis.walrusMutants?.mattered.fill(0)
if (file) afterAll(() => {
  const mattered = [...(globalThis.walrusMutants?.mattered ?? []).entries()].flatMap(([number, one]) => (one ? [number] : []))
  appendFileSync(file, JSON.stringify({ name: expect.getState().testPath, mattered }) + '\\n')
})
`,
  )
  writeFileSync(
    join(place, 'vitest.config.mjs'),
    `const order = (process.env.WALRUS_TESTS_ORDER ?? '').split(',').filter(Boolean)
const rank = ({ moduleId }) => order.findIndex((part) => moduleId.includes(part))
class Sequencer {
  shard(files) { return files }
  sort(files) { return [...files].sort((left, right) => rank(left) - rank(right)) }
}
const settings = ${JSON.stringify(settings)}
const outputFile = { json: process.env.WALRUS_TEST_RESULTS ?? ${JSON.stringify(join(place, 'results.json'))} }
const server = { deps: { external: [/\\/packages\\/[^/]+\\/dist\\//] } }
export default { test: { ...settings, outputFile, server, sequence: { sequencer: Sequencer } } }
`,
  )
}
