import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { expect, it } from 'vitest'

const dist = fileURLToPath(new URL('../../dist', import.meta.url))
const IMPORT = /^(?:import|export) (?:\{([^}]*)\} from )?['"](\.[^'"]+)['"]|\bimport\(['"](\.[^'"]+\.js)['"]\)/gm
const BLOCK_COMMENT = /^\s*\/\*\*[\s\S]*?\*\//gm

// The other tests use the workspace packages, in which every actors module exists. The published package has only the bundle.
it('the assembled package contains every imported module, and the actors bundle exports every imported name', async () => {
  const missing: string[] = []
  let imports = 0
  for (const file of readdirSync(dist, { recursive: true, encoding: 'utf8' })) {
    if (!file.endsWith('.js')) continue
    const text = readFileSync(join(dist, file), 'utf8').replace(BLOCK_COMMENT, '')
    for (const [, names = '', eager, lazy] of text.matchAll(IMPORT)) {
      imports++
      const specifier = eager ?? lazy
      const target = join(dist, dirname(file), specifier)
      if (!existsSync(target)) missing.push(`${file}: ${specifier}`)
      else if (specifier.includes('/actors/bundle/')) {
        const exported = await import(pathToFileURL(target).href)
        for (const [name] of names.matchAll(/(?<=^\s*|,\s*)[\w$]+/g))
          if (!(name in exported)) missing.push(`${file}: ${name} of ${specifier}`)
      }
    }
  }
  expect(imports).toBeGreaterThan(100)
  expect(missing).toEqual([])
})
