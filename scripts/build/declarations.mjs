// Rolls the public types up into one file, with API Extractor.

import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { Extractor, ExtractorConfig, ExtractorLogLevel } from '@microsoft/api-extractor'

/** Where packages/entry/tsconfig.published.json puts the declarations of each module, without their `@internal` members. */
export const MODULE_TYPES = 'packages/entry/.cache/types'

/**
 * @param {string} root
 * @param {string} entry a declaration file
 * @param {Partial<import('@microsoft/api-extractor').IConfigFile>} output
 * @param {object} [compilerOptions]
 */
export function extract(root, entry, output, compilerOptions = {}) {
  const silent = { default: { logLevel: ExtractorLogLevel.None } }
  // `npm run types` checks the result, and checking it here would double the time.
  const usual = { target: 'es2022', lib: ['es2023'], types: ['node'], module: 'nodenext', skipLibCheck: true }
  const config = ExtractorConfig.prepare({
    configObjectFullPath: undefined,
    packageJsonFullPath: join(root, 'package.json'),
    configObject: {
      projectFolder: root,
      mainEntryPointFilePath: entry,
      newlineKind: 'lf',
      compiler: { overrideTsconfig: { compilerOptions: { ...usual, ...compilerOptions }, files: [entry] } },
      // The advice is about release tags and TSDoc, which this project does not use, and about types that are not exported.
      messages: { extractorMessageReporting: silent, tsdocMessageReporting: silent },
      ...output,
    },
  })
  const { succeeded } = Extractor.invoke(config, {
    localBuild: true,
    messageCallback(message) {
      message.handled = message.logLevel !== ExtractorLogLevel.Error
    },
  })
  if (!succeeded) throw new Error(`API Extractor could not read ${entry}; see its errors above`)
}

/** How the declarations of single modules find the other packages. @param {string} root */
export const modulePaths = (root) => ({
  ...Object.fromEntries(
    ['actors', 'ingest', 'kafka', 'store'].map((name) => [
      `@walrus-log/${name}/internal/*`,
      [join(root, MODULE_TYPES, name, 'src/*')],
    ]),
  ),
  '@walrus-log/*': [join(root, MODULE_TYPES, '*/src/index.d.ts')],
})

/** Matches a `declare module`, with which walrus.ts adds `walrus` to the contexts of actors and jobs. */
const AUGMENTATION = /^declare module .*\n {4}(interface (\w+) [\s\S]*?)^\}/gm

/**
 * API Extractor exports a class as a value even if the source exports only its type. A program that imported the value would compile, and
 * then fail to load.
 *
 * @param {string} declarations
 * @param {object} values the package's exports at run time
 */
function withTypeExports(declarations, values) {
  /** @type {string[]} */
  const types = []
  const text = declarations.replace(/^export (declare (?:abstract )?class (\w+))/gm, (exported, declaration, name) => {
    if (name in values) return exported
    types.push(name)
    return declaration
  })
  return `${text}\nexport type { ${types.join(', ')} }\n`
}

/** @param {string} root @param {(commandArguments: string[]) => Promise<void>} tsc */
export async function rollUp(root, tsc) {
  const modules = join(root, MODULE_TYPES)
  rmSync(modules, { recursive: true, force: true })
  await tsc(['-p', join(root, 'packages/entry/tsconfig.published.json')])

  // API Extractor leaves out an interface that another module extends. So it runs without the extensions, which then declare it again.
  const walrus = join(modules, 'actors/src/walrus/walrus.d.ts')
  const augmented = readFileSync(walrus, 'utf8')
  writeFileSync(walrus, augmented.replace(AUGMENTATION, ''))
  const file = join(modules, 'rolled-up.d.ts')
  const output = { bundledPackages: ['@walrus-log/*'], dtsRollup: { enabled: true, untrimmedFilePath: file } }
  extract(root, join(modules, 'entry/src/index.d.ts'), output, { paths: modulePaths(root) })
  writeFileSync(walrus, augmented)
  const extensions = [...augmented.matchAll(AUGMENTATION)].map(
    ([, body]) => `declare ${body.replaceAll('\n    ', '\n')}`,
  )

  const values = await import(pathToFileURL(join(root, 'dist/index.js')).href)

  // ESM and CommonJS share one library, and so one set of types. They are CommonJS, as TypeScript before 5.8 cannot require ESM types.
  writeFileSync(
    join(root, 'dist/index.d.cts'),
    [withTypeExports(readFileSync(file, 'utf8'), values), ...extensions].join('\n'),
  )
  writeFileSync(join(root, 'dist/index.d.ts'), "export * from './index.cjs'\n")
}
