const { configs } = require('@eslint/js');

const globals = { AbortSignal: 'readonly', Buffer: 'readonly', URL: 'readonly', process: 'readonly' };

module.exports = [
  configs.recommended,
  { languageOptions: { sourceType: 'commonjs', globals } },
  { files: ['**/*.mjs'], languageOptions: { sourceType: 'module', globals: { console: 'readonly' } } },
];
