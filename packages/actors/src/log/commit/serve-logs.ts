import type { FileSystem } from '@walrus-log/core'
import { threadPort } from '../../runtime/threads/start-thread.js'
import { withFileSystem } from '../common/file-system.js'
import { THREAD_IDLE } from '../common/spare-threads.js'
import { withThreadData } from '../common/thread-entries.js'

/**
 * The main function of a writer or sync thread: calls `run` for each log that the thread is lent to. `run` must close every file and port,
 * because Node does so only when a thread ends.
 */
export function serveLogs<Data extends { fileSystem: string | undefined }>(
  run: (data: Data, fs: FileSystem) => void,
): void {
  withThreadData((data: Data) =>
    withFileSystem(data.fileSystem, (fs) => {
      run(data, fs)
      serveLogs(run)
      threadPort().postMessage(THREAD_IDLE)
    }),
  )
}
