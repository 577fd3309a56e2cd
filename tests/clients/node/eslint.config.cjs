const js = require("@eslint/js");

const globals = ["AbortController", "clearTimeout", "console", "performance", "process", "setTimeout"];

module.exports = [
  js.configs.recommended,
  { languageOptions: { globals: Object.fromEntries(globals.map((name) => [name, "readonly"])) } },
  { files: ["**/*.js"], languageOptions: { sourceType: "commonjs" } },
];
