import fs from 'node:fs'
import path from 'node:path'
import { LOCK_FILE, SHARED_FOLDER } from './directory-lock.js'
import { FILE_MODE, giveToFileOwner } from './file-owner.js'

export const GIT_IGNORE_FILE = '.gitignore'
const TEXT = '# Written by Walrus when it created this log. Git and Tailwind skip the whole folder.\n*\n'

/** Writes `.gitignore` into a locked directory that has nothing but its locks. Nothing depends on the file, so it is not synced. */
export function ignoreInGitIfNew(directory: string): void {
  try {
    if (!fs.readdirSync(directory).every((name) => name === LOCK_FILE || name === SHARED_FOLDER)) return
    const file = path.join(directory, GIT_IGNORE_FILE)
    fs.writeFileSync(file, TEXT, { flag: 'wx', mode: FILE_MODE })
    giveToFileOwner(file)
  } catch {
    // The log's own files meet the same fault next, and report it.
  }
}
