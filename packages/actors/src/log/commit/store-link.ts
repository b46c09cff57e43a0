// The store thread's link to a log, and its only access to the shared memory. This file is bundled separately.

import { receiveMessageOnPort } from 'node:worker_threads'
import { EventedDoorbell } from '../../runtime/lanes/doorbell.js'
import { HEADER_STORE_AT, STORE_DOORBELL_AT, STORE_FENCED, STORE_WANTED_AT } from '../../runtime/memory/layout.js'
import { type SharedBuffers, SharedMemory } from '../../runtime/memory/shared-memory.js'
import { SharedPartition } from '../common/shared-partition.js'
import type { LinkPlace, LogLink, LogNotice } from '../store/store.js'

export default function openLink({ port, buffers }: LinkPlace): LogLink {
  const memory = new SharedMemory(buffers as SharedBuffers)
  const { words } = memory
  const doorbell = new EventedDoorbell(words, STORE_DOORBELL_AT)
  return {
    localPoint: (slot, into = { baseOffset: 0, position: 0, offset: 0 }) =>
      new SharedPartition(memory, slot).readLocal(into),
    firstOffset: (slot) => new SharedPartition(memory, slot).firstOffset,
    takeNotices() {
      const notices: LogNotice[] = []
      for (let got = receiveMessageOnPort(port); got; got = receiveMessageOnPort(port)) notices.push(got.message)
      return notices
    },
    onWaiting(hurry) {
      let seen = 0
      doorbell.listen({
        poll() {
          const wanted = Atomics.load(words, STORE_WANTED_AT)
          if (wanted === seen || doorbell.isClosed) return true
          seen = wanted
          hurry()
          return true
        },
      })
    },
    committed(points) {
      for (const { slot, point } of points) new SharedPartition(memory, slot).moveStored(point)
    },
    fence: () => void Atomics.store(words, HEADER_STORE_AT, STORE_FENCED),
    close() {
      doorbell.close()
      port.close()
    },
  }
}
