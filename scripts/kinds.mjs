// Runs one kind of benchmark, fault run or test suite: `npm run bench peers`, `npm run faults torture -- --seeds 100`.

// This looks at the script's name when it loads, so it must load before that is replaced.
import './child.mjs'
import { fileURLToPath } from 'node:url'
import { refuse } from './options.mjs'

/** By npm script and kind: a script in this folder, with its first arguments. The kind '' runs if none is named. @type {Record<string, Record<string, string>>} */
const KINDS = {
  bench: {
    '': 'bench/bench.mjs',
    peers: 'bench/bench-peers.mjs',
    asks: 'bench/bench-asks.mjs',
    requests: 'bench/bench-requests.mjs',
    handlers: 'bench/bench-handlers.mjs',
    starts: 'bench/bench-starts.mjs',
    budgets: 'bench/budgets.mjs',
    resources: 'test.mjs resources',
  },
  faults: {
    files: 'faults.mjs',
    torture: 'torture.mjs',
    fuzz: 'torture.mjs --only fuzz --seeds 500',
    chaos: 'chaos.mjs',
    judge: 'judge.mjs',
    power: 'power.mjs',
    soak: 'soak.mjs',
    mutants: 'mutation/mutants.mjs',
  },
  suite: {
    slice: 'test-slice.mjs',
    install: 'test-install.mjs',
    toolchains: 'test.mjs toolchains scripts/test/toolchains.test.ts',
    'kafka-compare': 'test.mjs full packages/kafka/test/compare',
    'kafka-franz-go': 'tools/kafka-franz-go.mjs',
    'kafka-transactions': 'tools/kafka-transactions.mjs',
  },
}

const [name, ...words] = process.argv.slice(2)
const kinds = KINDS[name]
const kind = Object.hasOwn(kinds, words[0]) ? String(words.shift()) : ''
const list = `npm run ${name} KIND -- [options], where KIND is one of: ${Object.keys(kinds).filter(Boolean).join(', ')}`
if (kinds[kind] === undefined) refuse(`Usage: ${list}. Each has its own --help`)
if (kind === '' && words.includes('--help')) process.stdout.write(`Also: ${list}\n\n`)
const [script, ...first] = kinds[kind].split(' ')
const url = new URL(script, import.meta.url)
process.argv = [process.execPath, fileURLToPath(url), ...first, ...words]
await import(url.href)
