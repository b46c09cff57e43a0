import { type Cell, CLOSING, PRE_RESTART, STARTING } from '../system/kernel/cell.js'
import type { Kernel } from '../system/kernel/kernel.js'

const SHOWN_MAX = 10
const HOOKS: Readonly<Record<number, string>> = {
  [STARTING]: 'onStart',
  [PRE_RESTART]: 'onRestart',
  [CLOSING]: 'onStop',
}

/** Lists the actors with unfinished work. The text is appended to an error that reports a hang. */
export function unsettledIn(kernels: readonly Kernel[]): string {
  const found: string[] = []
  for (const kernel of kernels) {
    for (const cell of kernel.cells) {
      const what = unsettledOf(cell)
      if (what !== undefined) found.push(`${kernel.pathOf(cell)} ${what}`)
    }
  }
  if (found.length === 0) return ''
  const more = found.length > SHOWN_MAX ? `, and ${found.length - SHOWN_MAX} more` : ''
  return `: ${found.slice(0, SHOWN_MAX).join(', ')}${more}`
}

function unsettledOf(cell: Cell): string | undefined {
  const { current, extras, state } = cell
  if (cell.isBusy || cell.inFlight > 0) {
    const inFlight = current === null ? cell.overlapping : [current]
    const names = inFlight.length > 0 ? inFlight.map(({ method }) => method) : [HOOKS[state] ?? 'a timer or hook']
    return `has not finished ${[...new Set(names)].join(' and ')}`
  }
  return extras?.isPaused ? 'is paused' : undefined
}
