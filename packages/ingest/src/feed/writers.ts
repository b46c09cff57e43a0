import { lstat, readdir, readlink, realpath } from 'node:fs/promises'

/** In `/proc`, the link of a descriptor that can write has this mode bit. */
const WRITABLE = 0o200

/** Whether a process has the file open for writing. Sees only the processes that Linux lets this one inspect, and none on other systems. */
export async function hasWriter(path: string): Promise<boolean> {
  const real = await realpath(path)
  const namesIn = (directory: string): Promise<string[]> => readdir(directory).catch(() => [])
  const isWriter = async (link: string): Promise<boolean> =>
    (await readlink(link)) === real && ((await lstat(link)).mode & WRITABLE) !== 0
  for (const pid of (await namesIn('/proc')).filter((name) => /^\d+$/.test(name))) {
    const links = (await namesIn(`/proc/${pid}/fd`)).map((descriptor) => `/proc/${pid}/fd/${descriptor}`)
    // A descriptor may be closed meanwhile.
    if ((await Promise.all(links.map((link) => isWriter(link).catch(() => false)))).includes(true)) return true
  }
  return false
}
