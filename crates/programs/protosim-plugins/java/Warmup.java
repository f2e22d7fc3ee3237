package protosim;

import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Assertions;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.engine.JupiterTestEngine;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.core.LauncherConfig;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/** Runs trivial tests, so that Jupiter is loaded once and not in every fork of a snapshot. */
final class Warmup implements Runnable {
    @Override
    public void run() {
        // The listeners and extensions of the project must not notice this.
        LauncherConfig config = LauncherConfig.builder()
                .enableLauncherDiscoveryListenerAutoRegistration(false)
                .enableLauncherSessionListenerAutoRegistration(false)
                .enablePostDiscoveryFilterAutoRegistration(false)
                .enableTestEngineAutoRegistration(false)
                .enableTestExecutionListenerAutoRegistration(false)
                .addTestEngines(new JupiterTestEngine())
                .build();
        LauncherDiscoveryRequestBuilder request = LauncherDiscoveryRequestBuilder.request()
                .enableImplicitConfigurationParameters(false)
                .selectors(DiscoverySelectors.selectClass(Warmup.class));
        LauncherFactory.create(config).execute(request.build(), new TestExecutionListener() {});
    }

    @BeforeEach
    @AfterEach
    void fixture() {}

    @Test
    void plain() {
        Assertions.assertEquals(1, 1);
        Assertions.assertTrue(true);
    }

    @RepeatedTest(1)
    void repeated() {}
}
