const js = require("@eslint/js");

const readOnly = (names) => Object.fromEntries(names.map((name) => [name, "readonly"]));
const shared = ["AbortController", "clearTimeout", "console", "performance", "setTimeout"];
const browser = ["document", "fetch", "location", "sessionStorage", "URLSearchParams", "window"];

module.exports = [
  js.configs.recommended,
  { languageOptions: { globals: readOnly([...shared, "process"]) } },
  { files: ["**/*.js"], languageOptions: { sourceType: "commonjs" } },
  { files: ["**/dashboard/page/*.js"], languageOptions: { sourceType: "script", globals: readOnly(browser) } },
  // tsc checks the console's names, and knows the browser's.
  { files: ["**/console/page/*.js"], languageOptions: { sourceType: "module" }, rules: { "no-undef": "off" } },
  // These scripts are older than the check.
  { files: ["**/dashboard/page/{connection,figures,lease,leases}.js"], rules: { "no-undef": "off", "no-unused-vars": "off" } },
];
