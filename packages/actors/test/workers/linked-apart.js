import { readFileSync } from 'node:fs'
import { fileURLToPath, pathToFileURL } from 'node:url'
import vm from 'node:vm'

// Runs the module named by the first argument, and links ES modules as Jest does: two concurrent imports are linked independently, and
// neither waits for a module that the other is still linking.

/** @type {Map<string, vm.Module | Promise<vm.Module>>} */
const modules = new Map()
/** @type {WeakMap<vm.Module, Promise<void>>} */
const links = new WeakMap()

/** @param {string} specifier @param {vm.Module} from @returns {Promise<vm.Module>} */
async function find(specifier, from) {
  const url = import.meta.resolve(specifier, from.identifier)
  const known = modules.get(url)
  if (known !== undefined) return known
  const made = url.startsWith('file:') && !url.includes('/node_modules/') ? makeOfFile(url) : makeOfNode(url)
  modules.set(url, made)
  return made
}

/** @param {string} url @returns {vm.Module} */
const makeOfFile = (url) =>
  new vm.SourceTextModule(readFileSync(fileURLToPath(url), 'utf8'), {
    identifier: url,
    initializeImportMeta: (meta) => Object.assign(meta, { url, resolve: import.meta.resolve }),
    importModuleDynamically: async (specifier, from) => run(await find(specifier, /** @type {any} */ (from))),
  })

/** @param {string} url */
async function makeOfNode(url) {
  const content = await import(url)
  const names = Object.keys(content)
  return new vm.SyntheticModule(names, function () {
    for (const name of names) this.setExport(name, content[name])
  })
}

/** @param {vm.Module} module */
async function run(module) {
  if (module.status === 'unlinked') links.set(module, module.link(find))
  await links.get(module)
  if (module.status === 'linked') await module.evaluate()
  return module
}

const [file] = process.argv.splice(2, 1)
await run(makeOfFile(pathToFileURL(file ?? '').href))
