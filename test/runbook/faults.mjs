// Preloaded into every process and thread of these tests. It simulates two faults:
//
// - The directory `NAME` is a full disk while the file `NAME.full` exists next to it. That file's size is the free space. As on a real
// disk,
//   a write fails only if it needs more blocks, and removing a file frees its blocks. Removing a full segment ends the fault.
// - The process is killed when it is about to open or rename a file whose path matches WALRUS_TEST_KILL_AT.

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import path from 'node:path'

const BLOCK_BYTES = 4096
/** Smaller than a full segment of `trips`, but larger than a stub or a segment whose first write failed. */
const SEGMENT_BYTES_MIN = 12_000

const { openSync, closeSync, renameSync, rmSync, unlinkSync, writeSync, writevSync } = fs
const site = process.cwd()
const killAt = process.env['WALRUS_TEST_KILL_AT']
/** The marker file of each descriptor. @type {Map<number, string>} */
const markers = new Map()

/** @param {unknown} file */
const markerOf = (file) => path.join(site, `${path.relative(site, String(file)).split(path.sep)[0]}.full`)

/** @param {unknown} file */
function maybeKill(file) {
  if (killAt !== undefined && new RegExp(killAt).test(String(file))) process.kill(process.pid, 'SIGKILL')
}

/** Increases or decreases the free space. @param {string} marker @param {number} bytes */
function changeSpace(marker, bytes) {
  const free = fs.statSync(marker, { throwIfNoEntry: false })?.size
  if (free === undefined) return
  if (free + bytes < 0)
    throw Object.assign(new Error('ENOSPC: no space left on device, write'), { code: 'ENOSPC', syscall: 'write' })
  try {
    fs.truncateSync(marker, free + bytes)
  } catch {
    // Another thread has just ended the fault.
  }
}

/** @param {number} descriptor @param {number} end */
function allocate(descriptor, end) {
  const marker = markers.get(descriptor)
  if (marker === undefined || !fs.existsSync(marker)) return
  const bytes = Math.ceil(end / BLOCK_BYTES) * BLOCK_BYTES - fs.fstatSync(descriptor).blocks * 512
  if (bytes > 0) changeSpace(marker, -bytes)
}

/** @param {string} file */
function free(file) {
  const marker = markerOf(file)
  if (!fs.existsSync(marker)) return
  const bytes = (fs.statSync(file, { throwIfNoEntry: false })?.blocks ?? 0) * 512
  if (file.endsWith('.log') && bytes >= SEGMENT_BYTES_MIN) rmSync(marker, { force: true })
  else changeSpace(marker, bytes)
}

Object.assign(fs, {
  openSync(/** @type {Parameters<typeof openSync>} */ ...given) {
    maybeKill(given[0])
    const descriptor = openSync(...given)
    markers.set(descriptor, markerOf(given[0]))
    return descriptor
  },
  closeSync(/** @type {number} */ descriptor) {
    markers.delete(descriptor)
    closeSync(descriptor)
  },
  renameSync(/** @type {string} */ from, /** @type {string} */ to) {
    maybeKill(to)
    free(String(to))
    renameSync(from, to)
  },
  rmSync(/** @type {string} */ file, /** @type {fs.RmOptions | undefined} */ options) {
    if (fs.existsSync(markerOf(file)) && fs.statSync(file, { throwIfNoEntry: false })?.isDirectory())
      for (const name of fs.readdirSync(file, { recursive: true, encoding: 'utf8' })) free(path.join(file, name))
    rmSync(file, options)
  },
  unlinkSync(/** @type {string} */ file) {
    free(String(file))
    unlinkSync(file)
  },
  writeSync(/** @type {[number, Uint8Array, number, number, number]} */ ...given) {
    allocate(given[0], given[4] + given[3])
    return writeSync(...given)
  },
  writevSync(/** @type {number} */ descriptor, /** @type {Uint8Array[]} */ views, /** @type {number} */ position) {
    const end = views.reduce((sum, view) => sum + view.length, position)
    allocate(descriptor, end)
    return writevSync(descriptor, views, position)
  },
})
syncBuiltinESMExports()
