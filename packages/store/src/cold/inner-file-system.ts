import { type FileSystem, NodeFileSystem } from '@walrus-log/core'

/** The underlying file system: Node's, or the default export of the user's `fileSystem` module. */
export async function innerFileSystem(module: string | undefined): Promise<FileSystem> {
  if (module === undefined) return new NodeFileSystem()
  const loaded = (await import(/* webpackIgnore: true */ module)) as { default: () => FileSystem }
  return loaded.default()
}
