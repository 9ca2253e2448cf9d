package confine

import (
	"os"
	"slices"
	"strings"
)

// safeEnvVars are the variables that describe the machine, and hold no credentials.
var safeEnvVars = strings.Fields(`
	PATH HOME USER LOGNAME SHELL TMPDIR LANG LANGUAGE TZ TZDIR LD_LIBRARY_PATH JAVA_HOME
	VIRTUAL_ENV CONDA_PREFIX PYTHONPATH PYTHONHOME PYTHONHASHSEED PYTHONUTF8 PYTHONIOENCODING PYTHONTZPATH
	PYTHONUNBUFFERED PYTHONDONTWRITEBYTECODE OMP_NUM_THREADS OPENBLAS_NUM_THREADS MKL_NUM_THREADS
	SSL_CERT_FILE SSL_CERT_DIR REQUESTS_CA_BUNDLE CURL_CA_BUNDLE NO_PROXY no_proxy
	CUDA_HOME CUDA_DEVICE_ORDER CUDA_VISIBLE_DEVICES HIP_VISIBLE_DEVICES ROCR_VISIBLE_DEVICES`)

// proxyEnvVars are safe unless their URL has a user.
var proxyEnvVars = []string{"HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"}

// SafeEnviron returns the part of this program's environment that is known to hold no credentials.
func SafeEnviron() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool {
		name, value, _ := strings.Cut(v, "=")
		if slices.Contains(proxyEnvVars, name) {
			return strings.Contains(value, "@")
		}
		return !slices.Contains(safeEnvVars, name) && !strings.HasPrefix(name, "LC_")
	})
}
