// Makes, copies and mounts disk images. Call it as root, in a mount namespace of the run's own.

import { execFileSync, spawnSync } from 'node:child_process'
import fs from 'node:fs'

/**
 * @typedef {object} FileSystemKind
 * @property {string} mkfs
 * @property {string} options of `mount`
 * @property {number[]} sectorBytes the sizes of an atomic write that it supports
 */

const EXT4 = 'mkfs.ext4 -qF -b 4096 -E lazy_itable_init=0,lazy_journal_init=0'

/** @type {Record<string, FileSystemKind>} */
export const FILE_SYSTEMS = {
  ext4: { mkfs: EXT4, options: 'errors=remount-ro', sectorBytes: [512, 4096] },
  'ext4-writeback': {
    mkfs: EXT4,
    options: 'errors=remount-ro,data=writeback,noauto_da_alloc',
    sectorBytes: [512, 4096],
  },
  // XFS cannot replay its log over a torn directory block, and then refuses to mount.
  xfs: { mkfs: 'mkfs.xfs -qf', options: 'nouuid', sectorBytes: [4096] },
  btrfs: { mkfs: 'mkfs.btrfs -qf', options: 'nodiscard', sectorBytes: [4096] },
}

/** XFS needs at least 300 MB. Images are sparse. */
const IMAGE_BYTES = 512 * 1024 * 1024

/** Runs a command, and returns its output. @param {string} command words separated by spaces @param {string[]} rest */
export function run(command, ...rest) {
  const [file, ...words] = command.split(' ')
  return execFileSync(file, [...words, ...rest], { stdio: 'pipe', encoding: 'utf8' }).trim()
}

/** @param {string} from @param {string} to */
export const copyImage = (from, to) => run('cp --sparse=always', from, to)

/** @param {FileSystemKind} kind @param {string} image */
export function format(kind, image) {
  fs.writeFileSync(image, '')
  fs.truncateSync(image, IMAGE_BYTES)
  run(kind.mkfs, image)
  // Punch out the zeros that mkfs has written, because each later copy would read them.
  run('fallocate --dig-holes', image)
}

/** @param {FileSystemKind} kind @param {string} image @param {string} directory */
export function mount(kind, image, directory) {
  const device = run('losetup --find --show', image)
  try {
    run('mount -o', kind.options, device, directory)
  } finally {
    // The kernel defers this until the device is unmounted.
    run('losetup --detach', device)
  }
}

/** Says why this machine cannot run loop devices on a FUSE file system, or returns undefined if it can. */
export function whyUnsupported() {
  if (process.platform !== 'linux') return 'it needs Linux'
  if (process.getuid?.() !== 0) return 'it needs root'
  for (const command of ['unshare --mount true', 'losetup --find', 'dd if=/dev/fuse count=0']) {
    const [file, ...words] = command.split(' ')
    if (spawnSync(file, words).status !== 0) return `'${command}' fails`
  }
  return undefined
}

/** Whether the kernel can mount this kind of file system. Throws if its `mkfs` is missing. @param {FileSystemKind} kind @param {string} image @param {string} directory */
export function canMount(kind, image, directory) {
  format(kind, image)
  try {
    mount(kind, image, directory)
  } catch {
    return false
  }
  run('umount', directory)
  return true
}
