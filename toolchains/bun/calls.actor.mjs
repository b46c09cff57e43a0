import { defineActor, transfer } from 'walrus-log'

export default defineActor(({ askSignal }) => ({
  increment(bytes) {
    bytes[0]++
    return transfer(bytes)
  },
  compute(begun) {
    const signal = askSignal()
    Atomics.store(begun, 0, 1)
    for (;;) signal.throwIfAborted()
  },
}))
