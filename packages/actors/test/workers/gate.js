// @ts-check
import { getEnvironmentData } from 'node:worker_threads'

/** Blocks this thread until the test opens the gate, which it closed before the thread started. See `support/gate.ts`. */
export function blockAtGate() {
  Atomics.wait(new Int32Array(/** @type {any} */ (getEnvironmentData('walrus-test-gate'))), 0, 0)
}
