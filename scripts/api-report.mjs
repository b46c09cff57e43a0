// Reports the public API with API Extractor: every declaration that a user of the built `walrus-log` can reach, sorted and without comments.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Extractor, ExtractorConfig, ExtractorLogLevel } from '@microsoft/api-extractor'
import { cacheDirectory, root } from './prepare.mjs'

const NAME = 'walrus-log.api.md'
const REPORT = `api/${NAME}`
const ENTRY = join(root, 'dist/index.d.ts')
const scratch = join(cacheDirectory, 'api')

/** Notes that a declaration is public, which all are, or lacks a comment. Without them, a new comment does not change the report. */
const NOISE = /^ *\/\/( @public)?( \(undocumented\))?\n| @public(?= @)| \(undocumented\)$/gm

function extract() {
  mkdirSync(scratch, { recursive: true })
  const silent = { logLevel: ExtractorLogLevel.None }
  const config = ExtractorConfig.prepare({
    configObjectFullPath: undefined,
    packageJsonFullPath: join(root, 'package.json'),
    configObject: {
      projectFolder: root,
      mainEntryPointFilePath: ENTRY,
      newlineKind: 'lf',
      compiler: {
        overrideTsconfig: {
          // `npm run types` checks these declarations, and checking them again would double the time.
          compilerOptions: {
            target: 'es2022',
            lib: ['es2023'],
            types: ['node'],
            module: 'nodenext',
            skipLibCheck: true,
          },
          files: [ENTRY],
        },
      },
      apiReport: {
        enabled: true,
        reportFileName: NAME,
        reportFolder: scratch,
        reportTempFolder: scratch,
        includeForgottenExports: true,
      },
      // The advice is about release tags and TSDoc, which this project does not use, and about types that are not exported.
      messages: { extractorMessageReporting: { default: silent }, tsdocMessageReporting: { default: silent } },
    },
  })
  const { succeeded } = Extractor.invoke(config, {
    localBuild: true,
    messageCallback(message) {
      message.handled = message.logLevel !== ExtractorLogLevel.Error
    },
  })
  if (!succeeded) throw new Error('API Extractor could not read dist/index.d.ts; see its errors above')
  return readFileSync(join(scratch, NAME), 'utf8').replace(NOISE, '')
}

export function writeApiReport() {
  writeFileSync(join(root, REPORT), extract())
  return 0
}

/** Returns the exit code. */
export function checkApiReport() {
  const file = join(root, REPORT)
  if (existsSync(file) && readFileSync(file, 'utf8') === extract()) return 0
  process.stderr.write(`The public API differs from ${REPORT}. Run 'npm run api', review the diff, and commit it\n`)
  return 1
}
