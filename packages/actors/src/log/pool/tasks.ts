// The tasks of the reader pool. A task leaves nothing open except a few read-only descriptors, so any thread can run any task.

import { type AnswerMessage, answerCall, type CallMessage, encodeError, withCode } from '@walrus-log/core'
import { closeIdleReaders, fileSystemOf } from './read-tasks.js'
import { namespaceCalls } from './store-calls.js'

export { backup } from './backup-task.js'
export { ahead, closeFiles, fill, readTails } from './read-tasks.js'

/** One of `NamespaceCalls`, and the namespace directory that it applies to. */
export interface StoreTask {
  fileSystem: string | undefined
  directory: string
  call: CallMessage
  /** As in `FillRequest`. */
  isCold: boolean
}

export async function store(task: StoreTask): Promise<AnswerMessage> {
  const { directory, call } = task
  try {
    closeIdleReaders()
    const methods = namespaceCalls(await fileSystemOf(task), directory)
    return await new Promise((resolve) => answerCall(methods, call, resolve))
  } catch (error) {
    return ['failure', call[1], encodeError(withCode(error))]
  }
}
