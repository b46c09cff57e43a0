import { loadPart } from '../runtime/load-part.js'
import type { TestKit, TestKitOptions } from './test-kit.js'

/**
 * Runs `test` with a `Walrus` that keeps its log in memory and runs in this thread. In `test`, and in everything that it starts,
 * `Date.now()`, `new Date()`, `Temporal.Now` and all timers of Walrus follow the kit's clock. Node's own timers and I/O stay real. When
 * `test` ends, the simulated process is killed. Settles like `test`.
 *
 * @example
 * ```js
 * await withTestKit(async (kit) => {
 *   const topic = await kit.walrus.topic('mail', { codec: 'utf8' })
 *   await topic.schedule('welcome', { afterMs: 86_400_000 })
 *   await kit.advance(86_400_000)
 * })
 * ```
 */
export async function withTestKit<Result>(
  test: (kit: TestKit) => Result | Promise<Result>,
  options: TestKitOptions = {},
): Promise<Result> {
  const { runWithKit } = await loadPart(() => import('./virtual-kit.js'))
  return runWithKit(test, options)
}
