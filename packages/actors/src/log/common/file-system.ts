import { type FileSystem, NodeFileSystem, WalrusError } from '@walrus-log/core'
import { setImmediate } from '../../runtime/timers.js'

/** Returns the file system for a thread of the log: the host's, or the one that the default export of `module` creates. */
export async function loadFileSystem(module: string | undefined): Promise<FileSystem> {
  if (module === undefined) return new NodeFileSystem()
  let cause: unknown
  try {
    const loaded = (await import(/* webpackIgnore: true */ module)) as { default?: unknown }
    if (typeof loaded.default === 'function') return (loaded.default as () => FileSystem)()
  } catch (error) {
    cause = error
  }
  throw new WalrusError(
    'INVALID_ARGUMENT',
    `${module} has no default export that creates a FileSystem; export a function`,
    { field: 'fileSystem', cause },
  )
}

/**
 * Loads the file system, then runs the thread's main function. An entry point must not await this at the top level: if a thread is
 * terminated just as a module with a top-level `await` starts, Node aborts the whole process (nodejs/node#53238).
 */
export function withFileSystem(module: string | undefined, run: (fs: FileSystem) => void): void {
  // Run outside the promise, so that anything that `run` throws becomes the thread's uncaught error.
  void loadFileSystem(module).then((fs) => setImmediate(run, fs))
}
