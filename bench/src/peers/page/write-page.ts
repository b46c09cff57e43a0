import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import type { Results } from '../results.js'
import { writeResults } from '../resume.js'
import type { SetUpTools } from '../set-up/tools.js'
import type { Theme } from './chart.js'
import { chartsOf } from './charts.js'
import { pageOf } from './page.js'
import { readmePartOf, withReadmePart } from './readme.js'
import { openRenderer, writeCharts } from './render.js'
import { TABLES_FILE, tablesOf } from './tables-page.js'

const PLOTS = 'benchmarks'
const THEMES: readonly Theme[] = ['light', 'dark']

/**
 * Sets up the renderer. The returned function writes `benchmarks.md`, `benchmarks.json`, the tables and the plots to `directory`. It also
 * updates the table in the `README.md` two levels up, if that file exists and has the markers.
 */
export async function openPage(directory: string, tools: SetUpTools): Promise<(results: Results) => Promise<void>> {
  mkdirSync(directory, { recursive: true })
  const render = await openRenderer(tools)
  return async (measured) => {
    const file = join(directory, 'benchmarks.json')
    const stored: Partial<Results> = existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : {}
    // A run without `--headline` keeps the stored pipeline, calls and jobs.
    const results = { ...stored, ...measured }
    writeText(directory, results)
    removePlots(join(directory, PLOTS))
    for (const theme of THEMES) await writeCharts(chartsOf(results, theme), theme, join(directory, PLOTS), render)
    writeFileSync(join(directory, PLOTS, TABLES_FILE), tablesOf(results, chartsOf(results, 'light')))
    writeReadme(resolve(directory), results)
  }
}

/** Writes `benchmarks.json` and `benchmarks.md`, which need no renderer. */
export function writeText(directory: string, results: Results): void {
  writeResults(join(directory, 'benchmarks.json'), results)
  writeFileSync(join(directory, 'benchmarks.md'), pageOf(results, chartsOf(results, 'light'), PLOTS))
}

/** Removes the plots of earlier results, which may include workloads that these results lack. */
function removePlots(directory: string): void {
  if (!existsSync(directory)) return
  for (const name of readdirSync(directory))
    if (THEMES.some((theme) => name.endsWith(`-${theme}.svg`))) rmSync(join(directory, name))
}

function writeReadme(directory: string, results: Results): void {
  const path = join(directory, '..', '..', 'README.md')
  if (!existsSync(path)) return
  const readme = readFileSync(path, 'utf8')
  const docs = `${basename(dirname(directory))}/${basename(directory)}`
  const written = withReadmePart(readme, readmePartOf(results, docs))
  if (written !== readme) writeFileSync(path, written)
}
