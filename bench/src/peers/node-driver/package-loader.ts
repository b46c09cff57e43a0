import { createRequire } from 'node:module'
import { join } from 'node:path'

/** Loads a peer's package from its setup folder, since the workspace does not depend on it. */
export function loadPackage<Package>(packages: string, name: string): Package {
  return createRequire(join(packages, 'package.json'))(name) as Package
}
