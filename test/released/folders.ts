import { isAtLeast, readReleases } from '../../scripts/release/releases.mjs'

/** The folder that contains each release's data, by version. The older folders are named after the release's commit. */
export const FOLDERS: Record<string, string> = Object.fromEntries(
  readReleases().map(({ version, folder }) => [version, folder]),
)

/** The versions that have stored data, from `first` on. */
export const releasesFrom = (first: string): string[] =>
  Object.keys(FOLDERS).filter((version) => isAtLeast(version, first))

/** The full tier starts nodes and restores buckets only for the first and the last of these releases. The deep tier has the others. */
export const isOutermost = (release: string, releases: string[]): boolean =>
  release === releases[0] || release === releases.at(-1)
