import { existsSync } from 'node:fs'

/**
 * The entry file for one of the log's threads. The build bundles each entry module with its imports into `NAME.bundle.js`, which loads much
 * faster than separate modules. Falls back to the module only if that exists: an installed package has just the bundle, which is missing for
 * a while during `npm ci`, and callers keep the result.
 */
export function bundleOf(module: URL): URL {
  const bundle = new URL(module.href.replace(/\.js$/, '.bundle.js'))
  return existsSync(bundle) || !existsSync(module) ? bundle : module
}
