import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { onTestFinished } from 'vitest'

/** Registers a cleanup function. By default, it runs when the current test ends. */
export type AtEnd = (clean: () => Promise<void> | void) => void

/** Creates a directory that is deleted when the current test ends. */
export function temporaryDirectory(atEnd: AtEnd = onTestFinished): string {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'walrus-cluster-'))
  atEnd(() => fs.rmSync(directory, { recursive: true, force: true }))
  return directory
}
