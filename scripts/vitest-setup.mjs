import { prepare } from './prepare.mjs'

/**
 * Tests run against `dist/`, so vitest builds before them, and before each time that it repeats them.
 *
 * @param {import('vitest/node').TestProject} project
 */
export default async function setup(project) {
  await prepare()
  project.onTestsRerun(prepare)
  // With it Node 20 reads all certificates at each start, which takes twice as long as the start itself. No test uses TLS.
  delete process.env['NODE_EXTRA_CA_CERTS']
}
