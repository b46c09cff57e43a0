/** The folder that contains each release's data, by version. The older folders are named after the release's commit. */
export const FOLDERS: Record<string, string> = {
  '0.1.0': '6f5e68b',
  '0.2.0': '260a758',
  '0.3.0': 'a2c3540',
  '0.4.0': 'cdc0ea13',
  '0.5.0': '30244e9d',
  '0.6.0': '109e3e53',
  '0.7.0': 'a1b4c1eb',
  '0.8.0': '0.8.0',
}
