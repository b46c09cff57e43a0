// Prints the per-operation cost of each hot path, and exits with 1 if any is over budget: `npm run bench budgets`.

import { readOptions, refuse } from '../options.mjs'
import { prepare, root } from '../prepare.mjs'
import { buildEarlier } from './earlier-build.mjs'
import { BUDGETS, costsOf, overBudget } from './hot-path-budgets.mjs'

const names = Object.keys(BUDGETS)
const { values, positionals } = readOptions(
  'Counts what one operation costs, such as function calls, allocated bytes and promises, and compares that with the budgets.',
  { earlier: { type: 'string', help: 'a version or commit to measure instead of this build' } },
  `workload names: ${names.join(', ')} (default: all)`,
)
const unknown = positionals.find((name) => !names.includes(name))
if (unknown !== undefined) refuse(`Unknown workload ${unknown}; choose from ${names.join(', ')}`)
if (values.earlier === undefined) await prepare()
const build = values.earlier === undefined ? root : buildEarlier(values.earlier)

for (const name of positionals.length > 0 ? positionals : names) {
  const costs = await costsOf(build, name)
  const over = overBudget(name, costs)
  const cells = Object.entries(costs).map(([quantity, cost]) =>
    `${quantity} ${+cost.toPrecision(3)}`.padEnd(quantity.length + 10),
  )
  process.stdout.write(`${name.padEnd(14)}${cells.join('').trimEnd()}\n${over.map((line) => `  ${line}\n`).join('')}`)
  if (over.length > 0) process.exitCode = 1
}
