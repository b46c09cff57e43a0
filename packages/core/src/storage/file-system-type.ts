import fs from 'node:fs'

/** Whether the directory's file system has one of these `statfs` types of Linux. False on other systems, and if the call fails. */
export function isOnFileSystem(directory: string, types: readonly number[]): boolean {
  try {
    return process.platform === 'linux' && types.includes(fs.statfsSync(directory).type)
  } catch {
    return false
  }
}
