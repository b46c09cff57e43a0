// @ts-check
import { blockAtGate } from './gate.js'
import { refs } from './transport-refs.js'

/**
 * A minimal kernel with a single actor, whose handlers are `methods`.
 * @param {import('#actors/system/kernel/contract.js').KernelServices} services
 * @returns {import('#actors/system/threads/wire-thread.js').ThreadKernel}
 */
export function makeStubKernel(services) {
  const { outbox } = services
  let count = 0
  /** @type {{ thread: number, reason: string, deadLetters: number }[]} */
  const ended = []
  /** @type {Record<string, (...args: any[]) => unknown>} */
  const methods = {
    add: () => ++count,
    total: () => count,
    ended: () => ended,
    echo: (...args) => args,
    thread: () => outbox.thread,
    load: (url) => services.load(url).then(String),
    place: (options) => services.place(options),
    release: (thread, isNow) => services.releaseThread(thread, isNow),
    replace: (thread) => services.replaceThread(thread),
    tell: (to, method, ...args) => outbox.tell(to, method, args, 0),
    exit: (code) => process.exit(code),
    throw: (message) => {
      setImmediate(() => {
        throw new Error(message)
      })
    },
    reject: (message) => {
      void Promise.reject(new Error(message))
    },
    block: (milliseconds) => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, milliseconds)
    },
    blockAtGate,
    exhaust: () => {
      const all = []
      for (;;) all.push({ all: all.length, text: `text ${all.length}` })
    },
  }
  return {
    ...refs,
    onMessage({ from, method, args, ask, receipt, bytes }) {
      outbox.begun(from, receipt, bytes)
      const answer = (/** @type {unknown} */ value) => {
        if (ask !== 0) outbox.control(from, [ask, value])
      }
      try {
        const value = methods[method](...args)
        if (value instanceof Promise) value.then(answer, answer)
        else answer(value)
      } catch (error) {
        answer(error)
      }
    },
    onControl() {},
    onThreadEnded(thread, { reason }, deadLetters) {
      ended.push({ thread, reason, deadLetters })
    },
    run() {},
    retire() {},
  }
}
