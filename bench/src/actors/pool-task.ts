import { compute } from './workloads.js'

/** The pool's task: runs Savina's computation if the value is a number. */
export default function task(value: unknown): number {
  return typeof value === 'number' ? compute(value) : 0
}
