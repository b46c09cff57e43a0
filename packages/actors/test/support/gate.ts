import { setEnvironmentData } from 'node:worker_threads'

/**
 * Closes a gate for threads that start from now on. A thread that calls `blockAtGate` (`workers/gate.js`) blocks until the returned
 * function is called.
 */
export function shutGate(): () => void {
  const gate = new Int32Array(new SharedArrayBuffer(4))
  setEnvironmentData('walrus-test-gate', gate.buffer as never)
  return () => {
    Atomics.store(gate, 0, 1)
    Atomics.notify(gate, 0)
  }
}
