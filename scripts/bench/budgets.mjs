// Prints the cost of each hot path and of each start, and exits with 1 if any is over budget: `npm run bench budgets`.

import { readOptions, refuse } from '../options.mjs'
import { prepare, root } from '../prepare.mjs'
import { buildEarlier } from './earlier-build.mjs'
import { BUDGETS, costsOf, overBudget } from './hot-path-budgets.mjs'

const names = Object.keys(BUDGETS)
const nameWidth = 2 + names.reduce((width, { length }) => Math.max(width, length), 0)
const { values, positionals } = readOptions(
  'Counts what one operation or start costs, such as function calls, messages, syncs and threads, and prints each count with its budget. Exits with 1 if one is over.',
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
    `${quantity} ${cost >= 1000 ? Math.round(cost) : +cost.toPrecision(3)}/${BUDGETS[name][quantity]}`.padEnd(
      quantity.length + 16,
    ),
  )
  process.stdout.write(
    `${name.padEnd(nameWidth)}${cells.join('').trimEnd()}\n${over.map((line) => `  ${line}\n`).join('')}`,
  )
  if (over.length > 0) process.exitCode = 1
}
