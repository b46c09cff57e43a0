/**
 * The root of a release's build, or `undefined` if this run has none. The deep tier and the slices build every release that a test file
 * passes to this function, so write the version as a literal (`releasesNeededBy` in scripts/test-tiers.mjs).
 */
export const builtRelease = (version: string): string | undefined =>
  JSON.parse(process.env['WALRUS_RELEASE_BUILDS'] ?? '{}')[version]
