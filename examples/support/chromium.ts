import fs from 'node:fs'
import path from 'node:path'
import { type Browser, chromium } from 'playwright-core'

const ARGUMENTS = [
  '--disable-quic',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
]

/** Returns `WALRUS_CHROMIUM` if it is set, or else the first browser with a known name on the PATH. */
function findChromium(): string | undefined {
  const folders = (process.env['PATH'] ?? '').split(path.delimiter)
  const files = ['chromium', 'chromium-browser', 'google-chrome'].flatMap((name) =>
    folders.map((folder) => path.join(folder, name)),
  )
  return process.env['WALRUS_CHROMIUM'] || files.find((file) => fs.existsSync(file))
}

const executablePath = findChromium()

/** Browser tests are skipped without Chromium. */
export const hasChromium = executablePath !== undefined

export const launchChromium = (): Promise<Browser> => chromium.launch({ executablePath, args: ARGUMENTS })
