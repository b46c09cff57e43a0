import fs from 'node:fs'
import { NodeFileSystem } from '../../../core/dist/storage/node-file-system.js'

// The host's file system with a briefly full disk: the next write to a segment fails once the file named by WALRUS_TEST_FULL exists.

/** @param {string} file */
function meetFullDisk(file) {
  const marker = process.env['WALRUS_TEST_FULL']
  if (marker === undefined || !file.endsWith('.log') || !fs.existsSync(marker)) return
  fs.rmSync(marker)
  throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' })
}

/** @returns {import('@walrus-log/core').FileSystem} */
export default function makeFileSystem() {
  const disk = new NodeFileSystem()
  const open = disk.open.bind(disk)
  disk.open = (name, mode) => {
    const file = open(name, mode)
    const write = file.write.bind(file)
    const writeMany = file.writeMany.bind(file)
    file.write = (...where) => {
      meetFullDisk(name)
      write(...where)
    }
    file.writeMany = (...where) => {
      meetFullDisk(name)
      writeMany(...where)
    }
    return file
  }
  return disk
}
