export default { output: 'standalone', serverExternalPackages: ['walrus-log'] }
