import { mkdirSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { SetUpTools } from '../set-up/tools.js'
import type { Chart, Theme } from './chart.js'

interface VegaLite {
  compile(specification: unknown): { spec: unknown }
}
interface Vega {
  parse(specification: unknown): unknown
  View: new (runtime: unknown, options: { renderer: 'none' }) => { toSVG(): Promise<string>; finalize(): void }
}

/** Returns a function that renders a specification to SVG. Only the page needs Vega, so it is installed on demand, as the peers are. */
export async function openRenderer(tools: SetUpTools): Promise<(specification: unknown) => Promise<string>> {
  const folder = await tools.prepared('charts', async (made) => {
    await tools.run('npm', ['ci', '--no-audit', '--no-fund', '--ignore-scripts'], { cwd: made })
  })
  const { resolve } = createRequire(join(folder, 'package.json'))
  const load = async <Module>(name: string): Promise<Module> => import(pathToFileURL(resolve(name)).href)
  const vega = await load<Vega>('vega')
  const vegaLite = await load<VegaLite>('vega-lite')
  return async (specification) => {
    const view = new vega.View(vega.parse(vegaLite.compile(specification).spec), { renderer: 'none' })
    try {
      return await view.toSVG()
    } finally {
      view.finalize()
    }
  }
}

/** Writes each chart to `<name>-<theme>.svg`. */
export async function writeCharts(
  charts: readonly Chart[],
  theme: Theme,
  directory: string,
  render: (specification: unknown) => Promise<string>,
): Promise<void> {
  mkdirSync(directory, { recursive: true })
  for (const { name, specification } of charts)
    writeFileSync(join(directory, `${name}-${theme}.svg`), await render(specification))
}
