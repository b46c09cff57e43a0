// Collects changes to files, and writes all of them or none.

import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { refuse } from '../options.mjs'
import { root } from '../prepare.mjs'

/** Paths are relative to the root. */
export class Edits {
  /** The new content by path, or `undefined` to delete the file. @type {Map<string, Buffer | undefined>} */
  #files = new Map()

  /** The text with the changes so far. @param {string} file */
  read(file) {
    return String(this.#files.get(file) ?? readFileSync(join(root, file)))
  }

  /** @param {string} file @param {string | Buffer | undefined} content */
  set(file, content) {
    this.#files.set(file, content === undefined ? undefined : Buffer.from(content))
  }

  /**
   * Exits if nothing matches, so that a reworded page does not keep an old version unnoticed.
   *
   * @param {string} file
   * @param {RegExp} pattern
   * @param {string} replacement
   * @param {string} what the pattern looks for, in words
   */
  replace(file, pattern, replacement, what) {
    const text = this.read(file)
    if (text.search(pattern) === -1) refuse(`${file} lacks ${what}; restore it, or adapt scripts/release.mjs`)
    this.set(file, text.replace(pattern, replacement))
  }

  /**
   * Writes every file under a temporary name first, because that is the step that can fail. Then renames them, in the order of their first
   * change. It does not yield, so no signal handler runs in between.
   *
   * @returns {string[]} the files that have changed
   */
  write() {
    const changes = [...this.#files]
      .map(([file, content]) => ({ file, content, path: join(root, file), temporary: join(root, `${file}.new`) }))
      .filter(({ path, content }) => (existsSync(path) ? !content?.equals(readFileSync(path)) : content !== undefined))
    /** @type {string[]} */
    const created = []
    try {
      for (const { content, temporary } of changes) {
        if (content === undefined) continue
        const folder = mkdirSync(dirname(temporary), { recursive: true })
        if (folder !== undefined) created.push(folder)
        writeFileSync(temporary, '')
        created.push(temporary)
        writeFileSync(temporary, content)
      }
    } catch (error) {
      for (const path of created) rmSync(path, { recursive: true, force: true })
      process.stderr.write(`${Object(error).message}\nNothing was changed\n`)
      process.exit(1)
    }
    for (const { content, path, temporary } of changes) {
      if (content === undefined) rmSync(path)
      else renameSync(temporary, path)
    }
    return changes.map(({ file }) => file)
  }
}
