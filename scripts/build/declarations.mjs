// Rolls the public types up into one file, with API Extractor.

import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Extractor, ExtractorConfig, ExtractorLogLevel } from '@microsoft/api-extractor'

/** Where packages/entry/tsconfig.published.json puts the declarations of each module, without their `@internal` members. */
export const MODULE_TYPES = 'packages/entry/.cache/types'

/** What replaces the tag `@released`, which marks what is internal but must stay, because a release has published it. */
export const INTERNAL = 'Internal to walrus-log'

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

/**
 * API Extractor drops `declare module`, with which walrus.ts adds `walrus` to the contexts of actors and jobs. In one file, an interface is
 * extended by declaring it again.
 *
 * @param {string} module the declarations of walrus.ts
 * @param {string} rolledUp
 */
function augmentationsOf(module, rolledUp) {
  const found = [...module.matchAll(/^declare module .*\n {4}(interface (\w+) [\s\S]*?)^\}/gm)]
  if (found.length === 0) throw new Error('walrus.d.ts no longer extends the contexts')
  return found.map(([, declaration, name]) => {
    const modifiers = new RegExp(`^((?:export )?declare )interface ${name} `, 'm').exec(rolledUp)?.[1]
    if (modifiers === undefined) throw new Error(`${name} is not among the public types`)
    return modifiers + declaration.replaceAll('\n    ', '\n')
  })
}

/** @param {string} root @param {(commandArguments: string[]) => Promise<void>} tsc */
export async function rollUp(root, tsc) {
  const modules = join(root, MODULE_TYPES)
  rmSync(modules, { recursive: true, force: true })
  await tsc(['-p', join(root, 'packages/entry/tsconfig.published.json')])
  const file = join(modules, 'rolled-up.d.ts')
  const output = { bundledPackages: ['@walrus-log/*'], dtsRollup: { enabled: true, untrimmedFilePath: file } }
  extract(root, join(modules, 'entry/src/index.d.ts'), output, { paths: modulePaths(root) })
  const rolledUp = readFileSync(file, 'utf8')
  const augmentations = augmentationsOf(readFileSync(join(modules, 'actors/src/walrus/walrus.d.ts'), 'utf8'), rolledUp)
  const text = [rolledUp, ...augmentations].join('\n')
  // ESM and CommonJS share one library, and so one set of types. They are CommonJS, as TypeScript before 5.8 cannot require ESM types.
  writeFileSync(
    join(root, 'dist/index.d.cts'),
    text.replaceAll('@released', `@deprecated ${INTERNAL}, and may change in any release.`),
  )
  writeFileSync(join(root, 'dist/index.d.ts'), "export * from './index.cjs'\n")
}
